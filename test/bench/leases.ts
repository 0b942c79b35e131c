/**
 * Measures leases and expiry on three nodes of the built binary. Figures are medians of the rounds.
 *
 * Options in the environment: ROUNDS [5]; LEASES [100000]; KEYS [100000]; ONLY=leases or ONLY=expiry.
 *
 * @benchmark Many leases, and many keys that expire at once: LEASES=100000, KEYS=100000, ROUNDS=5, ONLY=expiry
 */
import { type KVClient, operations } from "../../src/client/kv-client.ts";
import type { Cluster } from "../support/processes/cluster.ts";
import { cleanUp } from "../support/processes/processes.ts";
import { medianOf, serverCpuMs } from "./data/cluster.ts";
import { failuresOf, withCluster } from "./operations/cluster.ts";
import { count, median, printRows, type Row } from "./store/report.ts";
import { loadClients, loadLeader } from "./support/cluster-load.ts";
import { cpuMsOf } from "./support/processes.ts";

const rounds = Number(process.env["ROUNDS"] ?? 5);
const leases = Number(process.env["LEASES"] ?? 100_000);
const keys = Number(process.env["KEYS"] ?? 100_000);
const only = process.env["ONLY"];
const holders = 100;
const leaseTtlMs = 10_000;
const batchKeys = 1_000;
const oneConnection = { connections: 1 };

async function measureLeases(cluster: Cluster): Promise<Row[]> {
  let lost = 0;
  for (let holder = 0; holder < holders; holder++) {
    const client = cluster.client({ timeoutMs: 60_000 });
    const held = await Promise.all(
      Array.from({ length: leases / holders }, () => client.lease({ ttlMs: leaseTtlMs })),
    );
    for (const lease of held) lease.lost.addEventListener("abort", () => lost++);
  }
  const { pid } = cluster.servers[await cluster.awaitLeader()]!;
  const shares: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const [startMs, beforeMs] = [performance.now(), cpuMsOf(pid)];
    await Bun.sleep(leaseTtlMs);
    shares.push((100 * (cpuMsOf(pid) - beforeMs)) / (performance.now() - startMs));
  }
  const value = median(shares)!;
  const what = `the leader, with ${count(leases)} leases of 10 s`;
  return [
    {
      what,
      value,
      unit: "% of a core",
      beside: `${lost} lost`,
    },
  ];
}

/** Puts keys that all expire at this wall time. */
async function putExpiring(client: KVClient, prefix: string, expires: number): Promise<void> {
  const value = new Uint8Array(256);
  for (let first = 0; first < keys; first += batchKeys) {
    const puts = Array.from({ length: batchKeys }, (_, at) =>
      operations.put(`${prefix}${first + at}`, value, { expires }),
    );
    await client.transaction().then(...puts);
  }
}

/** Puts a key that expires, and returns the wall time at which it is deleted. Reads stop showing it earlier. */
async function deletedAtMs(client: KVClient, key: string, ttlMs: number): Promise<number> {
  const revision = await client.put(key, "", { ttlMs });
  for await (const { events } of client.watch({ key, from: revision + 1 })) if (events.length > 0) break;
  return Date.now();
}

async function expiryRound(cluster: Cluster, client: KVClient, prefix: string, fillMs: number) {
  const expires = Date.now() + 2 * fillMs + 3_000;
  await putExpiring(client, prefix, expires);
  const usual = await loadLeader(cluster, 2, oneConnection);
  if (Date.now() > expires) throw new Error("The keys were put too slowly; run this on a quiet machine");
  await Bun.sleep(Math.max(0, expires - Date.now() - 100));
  const cpuMs = serverCpuMs(cluster);
  let isOver = false;
  const load = loadLeader(cluster, () => isOver, oneConnection);
  await Bun.sleep(400);
  // This key is due after all others, so it is the last one to go.
  const allMs = (await deletedAtMs(client, `${prefix}last`, 10)) - expires;
  isOver = true;
  const during = await load;
  const usedMs = serverCpuMs(cluster) - cpuMs;
  if ((await client.count({ prefix })) > 0) throw new Error("Keys are left after the last one has expired");
  const startMs = Date.now();
  return { allMs, usedMs, usual, during, oneMs: (await deletedAtMs(client, "one", 200)) - startMs - 200 };
}

async function measureExpiry(cluster: Cluster): Promise<Row[]> {
  const client = cluster.client({ timeoutMs: 60_000 });
  const startMs = Date.now();
  await putExpiring(client, "later/", startMs + 86_400_000);
  const fillMs = Date.now() - startMs;
  const results: Awaited<ReturnType<typeof expiryRound>>[] = [];
  for (let round = 0; round < rounds; round++)
    results.push(await expiryRound(cluster, client, `round${round}/`, fillMs));
  const allMs = medianOf(results, (result) => result.allMs);
  const oneMs = medianOf(results, (result) => result.oneMs);
  const ratio = medianOf(results, ({ usual, during }) => during.p99Ms / usual.p99Ms);
  const usedMs = medianOf(results, (result) => result.usedMs);
  const puts = medianOf(results, ({ during }) => during.operations);
  const beside = `${loadClients} clients put ${count(puts)} keys meanwhile; the servers used ${count(Math.round(usedMs))} ms`;
  const usualMs = medianOf(results, ({ usual }) => usual.p99Ms);
  return [
    {
      ...{ what: `${count(keys)} keys are gone after their time`, value: allMs, unit: "ms" },
      ...{ beside },
    },
    {
      ...{ what: "p99 of these puts", value: medianOf(results, ({ during }) => during.p99Ms), unit: "ms" },
      beside: `without expiry: ${usualMs.toFixed(1)} ms${failuresOf(...results.map(({ during }) => during))}`,
      ...{ ratio },
    },
    {
      what: "one key is gone after its time",
      value: oneMs,
      unit: "ms",
      beside: "",
    },
  ];
}

try {
  const expiry = only === "leases" ? [] : await withCluster({}, measureExpiry);
  printRows([...expiry, ...(only === "expiry" ? [] : await withCluster({}, measureLeases))]);
} finally {
  await cleanUp();
}
process.exit();

/**
 * Measures what idle watches cost a put, and how fast 1000 watches of one prefix get 1000 puts a second.
 * Three nodes of the built binary have values of 256 bytes. Figures are medians of the rounds.
 *
 * Options in the environment: ROUNDS [5]; ONLY, some of idle, busy, unread [all]; CLIENTS, the numbers of clients that share
 * the 1000 watches [10,100].
 *
 * @benchmark Idle watches, and 1000 watches of one prefix: ROUNDS=5, ONLY=idle,busy,unread, CLIENTS=10,100
 */
import { join } from "node:path";
import type { Watch } from "../../../src/client/kv-client.ts";
import type { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { keyAt, medianOf, serverCpuMs } from "../data/cluster.ts";
import { put, Writers } from "../data/writes.ts";
import { watchMemory, withCluster } from "../operations/cluster.ts";
import { printRows, type Row } from "../store/report.ts";
import { cpuMsOf } from "../support/processes.ts";

const { ROUNDS = "5", ONLY = "idle,busy,unread", CLIENTS = "10,100" } = process.env;
const busyWatches = 1000;
const mebibyte = 1024 * 1024;

/** The first round only warms the programs up. */
async function inRounds<Figures extends Record<string, number>>(
  measure: (round: number) => Promise<Figures>,
): Promise<Figures[]> {
  const found: Figures[] = [];
  for (let round = 0; round <= Number(ROUNDS); round++) {
    found.push(await measure(round));
    const figures = Object.entries(found[round]!).map(([name, value]) => `${name} ${value.toFixed(2)}`);
    process.stderr.write(`round ${round}: ${figures.join(", ")}\n`);
  }
  return found.slice(1);
}

/** Each node has 10,000 watches. Their keys have the length and the beginning of the keys that are put. */
async function measureIdle(cluster: Cluster): Promise<Row[]> {
  const [keys, puts] = [100_000, 50_000];
  const writers = new Writers(cluster, keys);
  const clients = cluster.ports.map((port) => cluster.client({ timeoutMs: 60_000 }, [port]));
  const measure = async (count: number) => {
    const from = await nextRevision(cluster);
    const watches = clients.flatMap((client) =>
      Array.from({ length: count }, (_, at) => client.watch({ key: keyAt(keys + at), from })),
    );
    await Promise.all(watches.map(({ started }) => started));
    await writers.measure(put, puts / 10);
    const us = await writers.measure(put, puts);
    for (const watch of watches) watch.close();
    return us;
  };
  const found = await inRounds(async (round) =>
    round % 2 === 0
      ? { plain: await measure(0), watched: await measure(10_000) }
      : { watched: await measure(10_000), plain: await measure(0) },
  );
  const ratio = medianOf(found, ({ plain, watched }) => watched / plain);
  const beside = `without watches ${medianOf(found, ({ plain }) => plain).toFixed(1)}, all servers together`;
  const value = medianOf(found, ({ watched }) => watched);
  return [
    {
      what: "a put, 10,000 idle watches a node",
      value,
      unit: "us",
      ratio,
      beside,
    },
  ];
}

async function nextRevision(cluster: Cluster): Promise<number> {
  await using client = cluster.client({ timeoutMs: 60_000 });
  return (await client.put("mark", "")) + 1;
}

/** Returns the time at which each revision arrived. Throws when one is missing. */
async function arrivalsOf(watch: Watch, from: number, count: number): Promise<Float32Array> {
  const times = new Float32Array(count);
  let at = 0;
  for await (const { revision, events } of watch) {
    if (revision !== from + at || events.length !== 1)
      throw new Error(`A watch got revision ${revision}, wanted ${from + at}`);
    times[at] = performance.now();
    if (++at === count) break;
  }
  return times;
}

/** The clients are spread over the nodes. `unreadCount` watches read only after the last put, and must get all events then. */
async function runBusy(cluster: Cluster, clientCount: number, puts: number, unreadCount: number) {
  const from = await nextRevision(cluster);
  const clients = Array.from({ length: clientCount }, (_, at) =>
    cluster.client({ timeoutMs: 60_000 }, [cluster.ports[at % 3]!]),
  );
  const watches = Array.from({ length: busyWatches }, (_, at) =>
    clients[at % clientCount]!.watch({ prefix: "watched/", from }),
  );
  await Promise.all(watches.map(({ started }) => started));
  const memories = cluster.servers.map(({ pid }) => watchMemory(pid));
  const [serversMs, clientsMs] = [serverCpuMs(cluster), cpuMsOf(process.pid)];
  const writer = track(
    Bun.spawn([process.execPath, join(import.meta.dir, "writer.ts"), cluster.endpoints, `${puts}`]),
  );
  const readAll = (some: readonly Watch[]) => Promise.all(some.map((watch) => arrivalsOf(watch, from, puts)));
  const [arrivals, acknowledged] = await Promise.all([
    readAll(watches.slice(unreadCount)),
    writer.stdout.json() as Promise<number[]>,
  ]);
  // There is one put in each millisecond.
  const [serverCores, clientCores] = [
    (serverCpuMs(cluster) - serversMs) / puts,
    (cpuMsOf(process.pid) - clientsMs) / puts,
  ];
  const serverBytes = memories.reduce((sum, end) => sum + end().anonymous, 0);
  await readAll(watches.slice(0, unreadCount));
  await Promise.all(clients.map((client) => client.close()));
  const delays = new Float32Array(arrivals.length * puts);
  const { timeOrigin } = performance;
  for (const [place, times] of arrivals.entries())
    delays.set(
      times.map((ms, at) => timeOrigin + ms - acknowledged[at]!),
      place * puts,
    );
  delays.sort();
  const [p50, p99] = [0.5, 0.99].map((share) => delays[Math.floor(share * delays.length)]!) as [
    number,
    number,
  ];
  return { p50, p99, serverCores, clientCores, serverBytes };
}

async function measureBusy(cluster: Cluster): Promise<Row[]> {
  const rows: Row[] = [];
  for (const clientCount of CLIENTS.split(",").map(Number)) {
    const found = await inRounds(() => runBusy(cluster, clientCount, 3000, 0));
    const [value, ...others] = (["p99", "p50", "serverCores", "clientCores"] as const).map((name) =>
      medianOf(found, (each) => each[name]),
    );
    const [p50, servers, clients] = others.map((each) => each.toFixed(2));
    const beside = `median ${p50}; all events arrived; cores: servers ${servers}, watchers ${clients}`;
    rows.push({
      what: `1000 watches, ${clientCount} clients, p99`,
      value,
      unit: "ms",
      beside,
    });
  }
  return rows;
}

/** Compares two new clusters, because the puts themselves fill the memtables. */
async function measureUnread(): Promise<Row[]> {
  const puts = 10_000;
  const run = (unreadCount: number) => withCluster({}, (cluster) => runBusy(cluster, 10, puts, unreadCount));
  const [read, unread] = [await run(0), await run(busyWatches / 10)];
  const ratio = unread.serverBytes / read.serverBytes;
  const beside = `all read: ${(read.serverBytes / mebibyte).toFixed(0)}; a million events wait; p99 of the others ${unread.p99.toFixed(1)} ms`;
  return [
    {
      what: "server memory, a tenth unread",
      value: unread.serverBytes / mebibyte,
      unit: "MiB",
      ratio,
      beside,
    },
  ];
}

const parts = {
  idle: () => withCluster({}, measureIdle),
  busy: () => withCluster({}, measureBusy),
  unread: measureUnread,
};
const rows: Row[] = [];
try {
  for (const [name, measure] of Object.entries(parts))
    if (ONLY.split(",").includes(name)) rows.push(...(await measure()));
} finally {
  printRows(rows);
  await cleanUp();
}
process.exit();

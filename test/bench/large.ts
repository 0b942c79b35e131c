/**
 * @benchmark Puts of 1 MB and gets of 8 MB, and small requests beside them: ONLY=put,get, ROUNDS=3, SECONDS=2, CLIENTS=2
 */
import { Cluster } from "../support/processes/cluster.ts";
import { awaitQuiet, medianOf } from "./data/cluster.ts";
import { checked, runBenchmark } from "./support/benchmark.ts";
import { type ClusterLoad, fillKeys, loadLeader, pidsOf } from "./support/cluster-load.ts";
import { roundTripMs, syncedWriteMs } from "./support/machine.ts";
import { printTable } from "./support/markdown.ts";
import { namesOption, numberOption } from "./support/options.ts";
import { totalMegabytes } from "./support/processes.ts";

const kinds = namesOption("ONLY", ["get", "put"]);
const rounds = numberOption("ROUNDS", 3);
const seconds = numberOption("SECONDS", 2);
const clients = numberOption("CLIENTS", 2);
const megabytes = { put: 1, get: 8 };
type Kind = keyof typeof megabytes;

await runBenchmark(async () => {
  await using cluster = await Cluster.start();
  // Warm up the code for small requests.
  await loadLeader(cluster, seconds, { keyCount: 1000, mix: { put: 1, get: 1 } });
  const columns: Record<string, number>[][] = [];
  for (const kind of kinds) {
    await fillKeys(cluster, largeLoad(kind));
    columns.push([]);
    for (let round = 0; round < rounds; round++) columns.at(-1)!.push(await measure(cluster, kind));
  }
  console.log(
    `Three nodes, ${clients} clients, medians of ${rounds} rounds. Each node writes a put twice: to the log and to the store.\n`,
  );
  printTable(
    ["", ...kinds.map((kind) => `${kind}s of ${megabytes[kind]} MB`)],
    Object.keys(columns[0]![0]!).map((name) => [
      name,
      ...columns.map((all) => medianOf(all, (round) => round[name]!)),
    ]),
  );
});

function largeLoad(kind: Kind): ClusterLoad {
  const bytes = megabytes[kind] * 1e6;
  const keyCount = 96 / megabytes[kind];
  return {
    prefix: `${kind}/`,
    keyCount,
    valueBytesMin: bytes,
    valueBytesMax: bytes,
    clients,
    mix: { [kind]: 1 },
  };
}

async function measure(cluster: Cluster, kind: Kind): Promise<Record<string, number>> {
  const size = megabytes[kind];
  console.error(`A round of ${kind}s`);
  await awaitQuiet(cluster);
  const diskMs = kind === "put" ? await syncedWriteMs(cluster.directory, size * 1e6) : Number.NaN;
  const loopbackMs = await (kind === "put" ? roundTripMs(size * 1e6, 32) : roundTripMs(32, size * 1e6));
  const alone = await smallRequests(cluster);
  const large = checked(kind, await loadLeader(cluster, seconds, largeLoad(kind)));
  const memory = totalMegabytes(pidsOf(cluster));
  let isOver = false;
  const [beside, background] = await Promise.all([
    smallRequests(cluster).finally(() => {
      isOver = true;
    }),
    loadLeader(cluster, () => isOver, largeLoad(kind)),
  ]);
  checked(kind, background);
  return {
    "kvraft, MB/s": large.perSecond * size,
    "one loopback connection, MB/s": (1000 * size) / loopbackMs,
    "synced writes to one file, MB/s": (1000 * size) / diskMs,
    "CPU time of all nodes, ms per MB": large.serverCpuUs / 1000 / size,
    "CPU time of the client, ms per MB": large.clientCpuUs / 1000 / size,
    "memory of three nodes, MB": memory,
    "p99 of small puts alone, ms": alone.put.p99Ms,
    "p99 of small puts beside them, ms": beside.put.p99Ms,
    "p99 of small gets alone, ms": alone.get.p99Ms,
    "p99 of small gets beside them, ms": beside.get.p99Ms,
  };
}

/** Runs in another process, so that the client of the large values does not delay the small requests. */
async function smallRequests(cluster: Cluster): Promise<Record<Kind, { p99Ms: number }>> {
  const flags = `--rate 500 --mix put,get --key-count 1000 --warm-up 0.5 --seconds ${seconds} --timeout 60s -o json`;
  const { code, stdout, stderr } = await cluster.cli(["bench", ...flags.split(" ")], {
    timeoutMs: (seconds + 300) * 1000,
  });
  if (code !== 0) throw new Error(`kvraft bench has failed: ${stderr}`);
  return JSON.parse(stdout).kinds;
}

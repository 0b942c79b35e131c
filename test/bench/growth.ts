/**
 * @benchmark Puts with more keys, clients and nodes (needs 20 GB of disk): KEYS=100000,1000000, CLIENTS=1,64, NODES=3,5,
 * ROUNDS=3, SECONDS=2, WARM_UP=6
 */
import type { Cluster } from "../support/processes/cluster.ts";
import { awaitQuiet, medianOf } from "./data/cluster.ts";
import { withCluster } from "./operations/cluster.ts";
import { checked, runBenchmark } from "./support/benchmark.ts";
import { fillKeys, loadClients, loadLeader, type Measured, pidsOf } from "./support/cluster-load.ts";
import { type Figure, printFigures, printTable, rounded } from "./support/markdown.ts";
import { numberOption, numbersOption } from "./support/options.ts";
import { totalDiskReadBytes, totalMegabytes } from "./support/processes.ts";

const nodeCounts = numbersOption("NODES", [3, 5, 7]);
const keyCounts = numbersOption("KEYS", [100_000, 1_000_000, 10_000_000]).toSorted((a, b) => a - b);
const clientCounts = numbersOption("CLIENTS", [1, loadClients, 1000]);
const rounds = numberOption("ROUNDS", 3);
const seconds = numberOption("SECONDS", 2);
const warmUpSeconds = numberOption("WARM_UP", 6);
/** More keys are measured only with three nodes, because all nodes share one disk. */
const keysOfManyNodesMax = 1_000_000;
/** The warm-up of gets ends when the disk delivers fewer bytes for each get than this, a hundredth of a block. */
const warmDiskBytes = 40;
const warmUpRoundsMax = 20;

const rows: (string | number)[][] = [];
const figures: Figure[] = [];

await runBenchmark(async () => {
  for (const nodes of nodeCounts) await withCluster({ nodes }, (cluster) => grow(cluster, nodes));
  console.log(
    `\nPuts of 256 bytes to random keys, medians of ${rounds} rounds. All nodes share this machine.\n`,
  );
  printTable(
    ["nodes", "keys", "clients", "puts/s", "p99, ms", "CPU per put and node, us", "memory per node, MB"],
    rows,
  );
  if (figures.length > 0) printFigures(figures);
});

async function grow(cluster: Cluster, nodes: number): Promise<void> {
  for (const [at, keyCount] of keyCounts.entries()) {
    if (nodes > 3 && keyCount > keysOfManyNodesMax) return;
    console.error(`${nodes} nodes: loading ${rounded(keyCount)} keys`);
    await fillKeys(cluster, { keyCount }, keyCounts[at - 1]);
    if (at === 0) await loadLeader(cluster, warmUpSeconds, { keyCount });
    await awaitQuiet(cluster);
    for (const clients of clientCounts) {
      const results: Measured[] = [];
      while (results.length < rounds)
        results.push(
          checked(
            "puts",
            await loadLeader(cluster, clients === 1 ? seconds / 2 : seconds, { keyCount, clients }),
          ),
        );
      const median = (field: keyof Measured) => medianOf(results, (result) => result[field]);
      const perNode = [median("serverCpuUs") / nodes, totalMegabytes(pidsOf(cluster)) / nodes];
      rows.push([nodes, keyCount, clients, median("perSecond"), median("p99Ms"), ...perNode]);
      console.error(
        `  ${clients} clients: ${rounded(median("perSecond"))} puts/s, p99 ${rounded(median("p99Ms"))} ms`,
      );
    }
    if (nodes === 3 && at === 1) await withCluster({}, (small) => compareGets([small, cluster]));
  }
}

/** Measures gets in turns on a new cluster with the first number of keys, and on one that has the second number. */
async function compareGets(clusters: readonly [small: Cluster, large: Cluster]): Promise<void> {
  const [few, many] = keyCounts as [number, number];
  await fillKeys(clusters[0], { keyCount: few });
  await loadLeader(clusters[0], warmUpSeconds, { keyCount: few });
  await Promise.all(clusters.map(awaitQuiet));
  const round = async (name: string) => ({
    small: await measureGets(name, clusters[0], few),
    large: await measureGets(name, clusters[1], many),
  });
  // Some kernels drop unused files from the page cache within a minute. The first gets then measure the disk.
  for (let count = 0; count < warmUpRoundsMax; count++) {
    const { small, large } = await round("warm-up");
    if (Math.max(small.diskBytes, large.diskBytes) < warmDiskBytes) break;
  }
  const rates: { small: number; large: number }[] = [];
  while (rates.length < rounds) {
    const { small, large } = await round("measured");
    rates.push({ small: small.perSecond, large: large.perSecond });
  }
  const [small, large] = [medianOf(rates, (rate) => rate.small), medianOf(rates, (rate) => rate.large)];
  const what = `gets at ${rounded(many)} keys (${rounded(large)}/s), times those at ${rounded(few)} (${rounded(small)}/s)`;
  figures.push([what, large / small]);
}

async function measureGets(name: string, cluster: Cluster, keyCount: number) {
  const before = totalDiskReadBytes(pidsOf(cluster));
  const { perSecond, operations } = checked(
    "gets",
    await loadLeader(cluster, seconds, { keyCount, mix: { get: 1 } }),
  );
  const diskBytes = Math.round((totalDiskReadBytes(pidsOf(cluster)) - before) / operations);
  console.error(
    `  ${name}, ${rounded(keyCount)} keys: ${rounded(perSecond)} gets/s, ${diskBytes} bytes from the disk for each`,
  );
  return { perSecond, diskBytes };
}

/**
 * @benchmark Keys in memory, while other clients read tables with 5 ms added to each read: KEYS=500000, ROUNDS=5,
 * SECONDS=2, WARM_UP=6
 */
import { join } from "node:path";
import { Cluster } from "../../support/processes/cluster.ts";
import { medianOf } from "../data/cluster.ts";
import { checked, runBenchmark } from "../support/benchmark.ts";
import { fillKeys, loadLeader, pidsOf } from "../support/cluster-load.ts";
import { printFigures, printTable } from "../support/markdown.ts";
import { numberOption } from "../support/options.ts";
import { awaitIdle } from "../support/processes.ts";

const rounds = numberOption("ROUNDS", 5);
const seconds = numberOption("SECONDS", 2);
const cold = { prefix: "cold:", keyCount: numberOption("KEYS", 500_000), mix: { get: 1 }, clients: 8 };
const hot = { prefix: "hot:", keyCount: 1000, mix: { get: 1, put: 1 }, connections: 1 };

await runBenchmark(async () => {
  const wrapper = ["env", `BUN_OPTIONS=--preload=${join(import.meta.dir, "slow-reads.js")}`];
  await using cluster = await Cluster.start({ wrapper });
  for (const keys of [cold, hot]) await fillKeys(cluster, keys);
  await loadLeader(cluster, numberOption("WARM_UP", 6), hot);
  await awaitIdle(pidsOf(cluster), 1000, 60_000);
  const term = async () => Math.max(...(await cluster.status()).map(({ term }) => term));
  const firstTerm = await term();
  const results = [];
  while (results.length < rounds) {
    const alone = checked("requests", await loadLeader(cluster, seconds, hot));
    const both = await Promise.all([hot, cold].map((load) => loadLeader(cluster, seconds, load)));
    results.push([alone, ...both.map((each) => checked("requests", each))]);
  }
  printTable(
    ["", "per s", "p99, ms"],
    ["keys in memory, alone", "keys in memory, beside cold gets", "cold gets"].map((name, at) => [
      name,
      ...["perSecond", "p99Ms"].map((field) => medianOf(results, (round) => round[at][field])),
    ]),
  );
  const ratio = medianOf(results, ([alone, beside]) => beside.perSecond / alone.perSecond);
  printFigures([
    ["rate beside cold gets, times that alone", ratio],
    ["elections", (await term()) - firstTerm],
  ]);
});

/** @benchmark How long a get waits while the leader is flooded with requests, false peers or connections */

import { floodOfConnections, floodOfPeers, floodOfRequests, floodOfUnreadGets } from "../e2e/floods.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { bursts } from "../support/processes/flood-bytes.ts";
import { getOf, Stranger } from "../support/processes/stranger.ts";
import { medianOf } from "./data/cluster.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { printTable } from "./support/markdown.ts";

const floods = [
  ...Object.keys(bursts).map((name) => [name, floodOfRequests(name)]),
  ["messages of false peers", floodOfPeers],
  ["connections", floodOfConnections],
  ["large gets that nobody reads", floodOfUnreadGets],
];

await runBenchmark(async () => {
  await using cluster = await Cluster.start();
  await cluster.client().put("key", "value");
  const rows = [];
  for (const [name, flood] of floods) {
    const [leader, term] = [await cluster.awaitLeader(), await cluster.term()];
    const other = await Stranger.accepted(cluster.ports[leader]);
    const waits = [];
    await flood(cluster, leader, async () => {
      const startMs = performance.now();
      await other.ask(getOf("key", waits.length + 1));
      waits.push(performance.now() - startMs);
    });
    other.end();
    rows.push([name, medianOf(waits, (ms) => ms), Math.max(...waits), (await cluster.term()) - term]);
  }
  printTable(["flood of", "median wait, ms", "longest wait, ms", "elections"], rows);
});

/**
 * @benchmark The top functions and the counters of leader and follower (needs perf, and a binary that is compiled ahead
 * of time): ONLY=put,get,scan, SECONDS=5, WARM_UP=6, TOP=20, CLIENTS=64, KEYS=100000, BYTES=256 (of a value)
 */
import { counterTable } from "../../../src/cli/status/counter-table.ts";
import type { NodeStatus } from "../../../src/client/kv-client.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { checked, runBenchmark } from "../support/benchmark.ts";
import { type ClusterLoad, fillKeys, loadClients, loadLeader } from "../support/cluster-load.ts";
import { printTable, rounded } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";
import { cpuMsOf } from "../support/processes.ts";
import { Samples } from "./samples.ts";

const kinds = namesOption("ONLY", ["put", "get", "scan"]);
const seconds = numberOption("SECONDS", 5);
const warmUpSeconds = numberOption("WARM_UP", 6);
const top = numberOption("TOP", 20);
const valueBytes = numberOption("BYTES", 256);
const options = {
  clients: numberOption("CLIENTS", loadClients),
  keyCount: numberOption("KEYS", Math.min(100_000, Math.ceil(32e6 / valueBytes))),
  valueBytesMin: valueBytes,
  valueBytesMax: valueBytes,
};
const samples = new Samples();

await runBenchmark(async () => {
  await using cluster = await Cluster.start({ wrapper: samples.wrapper });
  await fillKeys(cluster, options);
  for (const kind of kinds) await profile(cluster, `${kind}s`, { ...options, mix: { [kind]: 1 } });
});

async function profile(cluster: Cluster, what: string, load: ClusterLoad): Promise<void> {
  await loadLeader(cluster, warmUpSeconds, load);
  const pids = cluster.servers.map(({ pid }) => pid);
  const leader = await cluster.awaitLeader();
  const [before, cpuBefore] = [await cluster.status(), pids.map(cpuMsOf)];
  const sampling = samples.take(pids, seconds);
  const { perSecond, p99Ms, operations } = checked(what, await loadLeader(cluster, seconds, load));
  const cpuUs = pids.map((pid, at) => ((cpuMsOf(pid) - cpuBefore[at]!) * 1000) / operations);
  const nodes = (await cluster.status()).map((node, at) => countedSince(before[at]!, node));
  const stacks = await sampling;
  console.log(
    `## ${operations} ${what} of ${load.clients} clients: ${rounded(perSecond)}/s, p99 ${rounded(p99Ms)} ms\n`,
  );
  console.log(`${counterTable(nodes, false).split("\n\n")[0]}\n`);
  // The leader may ask only one follower to confirm its reads, so show the busier one.
  const [follower] = [...pids.keys()].filter((at) => at !== leader).sort((a, b) => cpuUs[b]! - cpuUs[a]!);
  for (const at of [leader, follower!]) {
    const role = at === leader ? "Leader" : "Follower";
    console.log(
      `${role} ${cluster.address(at)}: ${rounded(cpuUs[at]!)} us each, ${stacks[at]!.length} samples\n`,
    );
    printTop(stacks[at]!);
  }
}

function countedSince(before: NodeStatus, now: NodeStatus): NodeStatus {
  const earlier = new Map(Object.entries(before.counters!));
  const counters = Object.entries(now.counters!).map(([name, count]) => [name, count - earlier.get(name)!]);
  return { ...now, counters: Object.fromEntries(counters) };
}

function printTop(stacks: readonly string[][]): void {
  const percent = (some: readonly unknown[]) => ((100 * some.length) / stacks.length).toFixed(1);
  const rows = largestGroups(stacks, ([name]) => name ?? "(unknown)")
    .slice(0, top)
    .map(([name, own]) => [
      percent(own),
      percent(stacks.filter((stack) => stack.includes(name))),
      name,
      largestGroups(own, (stack) => stack.slice(1, 4).join(" < "))[0]![0],
    ]);
  printTable(["self, %", "with callees, %", "function", "mostly called by"], rows);
}

function largestGroups(stacks: readonly string[][], nameOf: (stack: string[]) => string) {
  return [...Map.groupBy(stacks, nameOf)].sort(([, a], [, b]) => b.length - a.length);
}

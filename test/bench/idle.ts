/** @benchmark Idle servers and whole short commands beside etcd and etcdctl (needs Go): ROUNDS=5, SECONDS=5, TICK=10 */
import { binary, cleanEnvironment } from "../e2e/binary.ts";
import { Cluster } from "../e2e/cluster.ts";
import { goProgram } from "../e2e/outside/programs.ts";
import { runBenchmark } from "./benchmark.ts";
import { pidsOf } from "./cluster-load.ts";
import { medianOf } from "./data-cluster.ts";
import { startEtcdCluster } from "./etcd-cluster.ts";
import { printTable } from "./markdown.ts";
import { numberOption } from "./options.ts";
import { cpuUsDuring } from "./processes.ts";

const rounds = numberOption("ROUNDS", 5);
const seconds = numberOption("SECONDS", 5);
const callsPerRound = 5;
/** A new server compiles the code of its ticks in its first seconds. */
const warmUpMs = 20_000;

type Pair = readonly [kvraft: number, etcd: number];

await runBenchmark(async () => {
  const etcdctl = await goProgram("etcdctl");
  const etcd = await startEtcdCluster();
  await using cluster = await Cluster.start({ timings: { tick: `${numberOption("TICK", 10)}ms` } });
  await Bun.sleep(warmUpMs);
  const idle: Pair[] = [];
  while (idle.length < rounds) idle.push(await Promise.all([pidsOf(cluster), etcd.pids].map(idlePercent)));
  const rows = [rowOf("an idle node, % of a core", idle)];

  const env = cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints, ETCDCTL_ENDPOINTS: `${etcd.urls}` });
  for (const program of [binary, etcdctl]) run([program, "put", "key", "value"], env);
  for (const args of [["get", "key"], ["version"]]) {
    const calls = Array.from({ length: rounds * callsPerRound }, () =>
      [binary, etcdctl].map((program) => run([program, ...args], env)),
    );
    for (const [field, what] of Object.entries({ cpuMs: "CPU, ms", ms: "real time, ms" }))
      rows.push(
        rowOf(
          `${args[0]}: ${what}`,
          calls.map((pair) => pair.map((call) => call[field])),
        ),
      );
  }
  printTable(["", "kvraft", "etcd", "etcd / kvraft"], rows);
});

function rowOf(what: string, pairs: readonly Pair[]) {
  return [
    what,
    ...[([ours]) => ours, ([, theirs]) => theirs, ([ours, theirs]) => theirs / ours].map((pick) =>
      medianOf(pairs, pick),
    ),
  ];
}

async function idlePercent(pids: readonly number[]): Promise<number> {
  return (100 * (await cpuUsDuring(pids, () => Bun.sleep(1000 * seconds)))) / (1e6 * seconds * pids.length);
}

function run(command: string[], env: Record<string, string>) {
  const startMs = performance.now();
  const { success, stderr, resourceUsage } = Bun.spawnSync(command, { env, timeout: 20_000 });
  if (!success) throw new Error(`${command.join(" ")} has failed: ${stderr}`);
  return { ms: performance.now() - startMs, cpuMs: Number(resourceUsage.cpuTime.total) / 1000 };
}

/** @benchmark Idle servers and whole short commands beside etcd and etcdctl (needs Go): ROUNDS=5, SECONDS=5, TICK=10 */
import { readdirSync, readFileSync } from "node:fs";
import { binary, cleanEnvironment } from "../e2e/binary.ts";
import { Cluster } from "../e2e/cluster.ts";
import { goProgram } from "../e2e/outside/programs.ts";
import { runBenchmark } from "./benchmark.ts";
import { pidsOf } from "./cluster-load.ts";
import { medianOf } from "./data-cluster.ts";
import { startEtcdCluster } from "./etcd-cluster.ts";
import { printTable } from "./markdown.ts";
import { numberOption } from "./options.ts";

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
  const before = threadNanos(pids);
  await Bun.sleep(1000 * seconds);
  const used = [...threadNanos(pids)].reduce(
    (sum, [path, nanos]) => sum + nanos - (before.get(path) ?? 0),
    0,
  );
  return (100 * used) / (1e9 * seconds * pids.length);
}

/** The CPU time of each thread. That of a whole process has steps of 10 ms, which is too coarse here. */
function threadNanos(pids: readonly number[]): Map<string, number> {
  const nanos = new Map<string, number>();
  for (const pid of pids)
    for (const task of readdirSync(`/proc/${pid}/task`)) {
      try {
        nanos.set(task, Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8"), 10));
      } catch {
        // The thread has just ended.
      }
    }
  return nanos;
}

function run(command: string[], env: Record<string, string>) {
  const startMs = performance.now();
  const { success, stderr, resourceUsage } = Bun.spawnSync(command, { env, timeout: 20_000 });
  if (!success) throw new Error(`${command.join(" ")} has failed: ${stderr}`);
  return { ms: performance.now() - startMs, cpuMs: Number(resourceUsage.cpuTime.total) / 1000 };
}

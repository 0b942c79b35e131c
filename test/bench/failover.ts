/**
 * One client puts through the JSON gateway of a follower, and gives each attempt 100 ms. Each round has a new cluster of
 * three members with the default settings, of `kvraft etcd` or of etcd.
 *
 * @benchmark The longest pause of writes when the leader is killed or frozen, compared with etcd (needs Go): ROUNDS=7,
 * ONLY=SIGKILL,SIGSTOP,SIGTERM
 */
import { binary } from "../support/processes/binary.ts";
import { cleanUp } from "../support/processes/processes.ts";
import { runBenchmark } from "./benchmark.ts";
import { startEtcdCluster } from "./etcd-cluster.ts";
import { gatewayLeader } from "./gateway.ts";
import { printTable, withSpread } from "./markdown.ts";
import { namesOption, numberOption } from "./options.ts";
import { median } from "./store-report.ts";

const attemptMs = 100;
/** A leader that got SIGTERM still answers for a moment, so the first success does not end a round. */
const observedMsMin = 600;
const pauseMsMax = 20_000;

async function put(url: string): Promise<boolean> {
  try {
    const signal = AbortSignal.timeout(attemptMs);
    const response = await fetch(`${url}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}', signal });
    await response.text();
    return response.ok;
  } catch {
    return false;
  }
}

async function longestPauseMs(command: string[] | undefined, signal: string): Promise<number> {
  const { urls, pids } = await startEtcdCluster(3, command);
  await gatewayLeader(urls);
  // A member that has just started has other timeouts than one that has followed a leader for a while.
  await Bun.sleep(2000);
  const leader = await gatewayLeader(urls);
  const follower = urls[(leader + 1) % urls.length];
  for (let count = 0; count < 30; count++) await put(follower);
  process.kill(pids[leader], signal);
  const startMs = performance.now();
  let [lastMs, longestMs] = [startMs, 0];
  while (lastMs < startMs + observedMsMin) {
    if (performance.now() > startMs + pauseMsMax) throw new Error(`No write succeeds after ${signal}`);
    if (!(await put(follower))) continue;
    longestMs = Math.max(longestMs, performance.now() - lastMs);
    lastMs = performance.now();
  }
  await cleanUp();
  return longestMs;
}

await runBenchmark(async () => {
  const rows = [];
  for (const signal of namesOption("ONLY", ["SIGKILL", "SIGSTOP", "SIGTERM"])) {
    const [ours, theirs]: number[][] = [[], []];
    for (let round = 0; round < numberOption("ROUNDS", 7); round++) {
      ours.push(await longestPauseMs([binary, "etcd"], signal));
      theirs.push(await longestPauseMs(undefined, signal));
    }
    rows.push([signal, withSpread(ours), withSpread(theirs), median(theirs) / median(ours)]);
  }
  console.log("The longest pause between two acknowledged puts, in ms.\n");
  printTable(["the leader gets", "kvraft", "etcd", "etcd / kvraft"], rows);
});

/**
 * 16 clients put through the JSON gateway of a follower, and wait for each answer. Each round has a new cluster of
 * three members with the default settings, of `kvraft etcd` or of etcd.
 *
 * @benchmark Failed requests and the longest request when the leader fails, compared with etcd (needs Go): ROUNDS=7,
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

const writers = 16;
/** A leader that got SIGTERM still answers for a moment, so the first success does not end a round. */
const observedMs = 600;
const requestMsMax = 20_000;

interface Round {
  failed: number;
  longestMs: number;
}

async function put(url: string): Promise<boolean> {
  try {
    const signal = AbortSignal.timeout(requestMsMax);
    const response = await fetch(`${url}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}', signal });
    await response.text();
    return response.ok;
  } catch {
    return false;
  }
}

async function measure(command: string[] | undefined, signal: string): Promise<Round> {
  const { urls, pids } = await startEtcdCluster(3, command);
  await gatewayLeader(urls);
  // A member that has just started has other timeouts than one that has followed a leader for a while.
  await Bun.sleep(2000);
  const leader = await gatewayLeader(urls);
  const round = { failed: 0, longestMs: 0 };
  let untilMs = Infinity;
  const running = Array.from({ length: writers }, async () => {
    while (performance.now() < untilMs) {
      const beganMs = performance.now();
      if (!(await put(urls[(leader + 1) % urls.length]))) round.failed++;
      if (untilMs < Infinity) round.longestMs = Math.max(round.longestMs, performance.now() - beganMs);
    }
  });
  await Bun.sleep(500);
  process.kill(pids[leader], signal);
  untilMs = performance.now() + observedMs;
  await Promise.all(running);
  await cleanUp();
  return round;
}

const failedIn = (rounds: Round[]): number => rounds.reduce((sum, { failed }) => sum + failed, 0);
const longestOf = (rounds: Round[]): number[] => rounds.map(({ longestMs }) => longestMs);

await runBenchmark(async () => {
  const rows = [];
  for (const signal of namesOption("ONLY", ["SIGKILL", "SIGSTOP", "SIGTERM"])) {
    const [ours, theirs]: Round[][] = [[], []];
    for (let round = 0; round < numberOption("ROUNDS", 7); round++) {
      ours.push(await measure([binary, "etcd"], signal));
      theirs.push(await measure(undefined, signal));
    }
    const longest = [ours, theirs].map(longestOf);
    rows.push([
      signal,
      failedIn(ours),
      failedIn(theirs),
      ...longest.map((each) => withSpread(each)),
      median(longest[1]) / median(longest[0]),
    ]);
  }
  console.log("The failed puts of all rounds, and the longest put of a round in ms.\n");
  printTable(
    [
      "the leader gets",
      "kvraft: failed",
      "etcd: failed",
      "kvraft: longest",
      "etcd: longest",
      "etcd / kvraft",
    ],
    rows,
  );
});

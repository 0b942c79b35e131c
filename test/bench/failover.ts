/**
 * 16 clients put through the JSON gateway of a follower, and wait for each answer. Each round has a new cluster of
 * three members with the default settings, of `kvraft etcd` or of etcd. Further rounds use the HTTP API and the library.
 *
 * @benchmark Failed requests and the longest request when the leader fails, compared with etcd (needs Go): ROUNDS=7,
 * ONLY=SIGKILL,SIGSTOP,SIGTERM
 */

import { startWithHttp } from "../e2e/http-cluster.ts";
import { binary } from "../support/processes/binary.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { atEnd, cleanUp } from "../support/processes/processes.ts";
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
/** A member that has just started has other timeouts than one that has followed a leader for a while. */
const settlingMs = 2000;

interface Round {
  failed: number;
  longestMs: number;
}

/** Where the clients put, and the process of the leader. */
interface Target {
  readonly put: () => Promise<unknown>;
  readonly pid: number;
}

async function send(url: string, method: string): Promise<void> {
  const response = await fetch(url, {
    method,
    body: '{"key":"YQ=="}',
    signal: AbortSignal.timeout(requestMsMax),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

async function startGateway(command?: string[]): Promise<Target> {
  const { urls, pids } = await startEtcdCluster(3, command);
  await gatewayLeader(urls);
  await Bun.sleep(settlingMs);
  const leader = await gatewayLeader(urls);
  return { put: () => send(`${urls[(leader + 1) % urls.length]}/v3/kv/put`, "POST"), pid: pids[leader] };
}

async function startOwn(isHttp: boolean): Promise<Target> {
  const cluster = new Cluster({ timings: {} });
  const urls = await startWithHttp(cluster);
  await Bun.sleep(settlingMs);
  const [leader, client] = [await cluster.awaitLeader(), cluster.client()];
  atEnd(() => client.close());
  const url = `${urls[(leader + 1) % urls.length]}/v1/kv/a`;
  return { put: () => (isHttp ? send(url, "PUT") : client.put("a", "")), pid: cluster.servers[leader].pid };
}

const targets = {
  etcd: () => startGateway(),
  "kvraft, etcd's API": () => startGateway([binary, "etcd"]),
  "kvraft, HTTP": () => startOwn(true),
  "kvraft, library": () => startOwn(false),
};

async function measure({ put, pid }: Target, signal: string): Promise<Round> {
  const round = { failed: 0, longestMs: 0 };
  let untilMs = Infinity;
  const running = Array.from({ length: writers }, async () => {
    while (performance.now() < untilMs) {
      const beganMs = performance.now();
      await put().catch(() => round.failed++);
      if (untilMs < Infinity) round.longestMs = Math.max(round.longestMs, performance.now() - beganMs);
    }
  });
  await Bun.sleep(500);
  process.kill(pid, signal);
  untilMs = performance.now() + observedMs;
  await Promise.all(running);
  await cleanUp();
  return round;
}

await runBenchmark(async () => {
  const rows = [];
  for (const signal of namesOption("ONLY", ["SIGKILL", "SIGSTOP", "SIGTERM"])) {
    const rounds = new Map<string, Round[]>(Object.keys(targets).map((name) => [name, []]));
    for (let round = 0; round < numberOption("ROUNDS", 7); round++)
      for (const [name, start] of Object.entries(targets))
        rounds.get(name).push(await measure(await start(), signal));
    const longestOf = (name: string): number[] => rounds.get(name).map(({ longestMs }) => longestMs);
    for (const [name, all] of rounds) {
      const failed = all.reduce((sum, round) => sum + round.failed, 0);
      rows.push([
        signal,
        name,
        failed,
        withSpread(longestOf(name)),
        median(longestOf("etcd")) / median(longestOf(name)),
      ]);
    }
  }
  console.log("The failed puts of all rounds, and the longest put of a round in ms.\n");
  printTable(["the leader gets", "system", "failed", "longest", "etcd / this"], rows);
});

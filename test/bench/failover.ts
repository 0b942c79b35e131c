/**
 * 16 clients put through a follower, and wait for each answer. Each round has a new secure cluster of three members with
 * the default timings. In the rows "outage", the follower loses its packets to and from the leader for `OUTAGE_MS`. Their
 * members are open, each in a network namespace, and have 4 clients for each interface.
 *
 * @benchmark Failed requests and the longest request when the leader fails, compared with etcd (needs Go, and
 * nftables for the outage): ROUNDS=7, ONLY=SIGKILL,SIGSTOP,SIGTERM,outage, OUTAGE_MS=400, OTHER=another binary of kvraft
 */
import { makeKVClient } from "../../src/client/kv-client.ts";
import { makeLan } from "../e2e/outside/network/faults.ts";
import { startCluster } from "../e2e/outside/network/members.ts";
import { writersAt } from "../e2e/outside/network/short-outages.ts";
import { binary } from "../support/processes/binary.ts";
import { atEnd, cleanUp } from "../support/processes/processes.ts";
import { median } from "./store/report.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { printTable, withSpread } from "./support/markdown.ts";
import { namesOption, numberOption } from "./support/options.ts";
import { logInAtGateway, startSecureEtcd, startSecureKvraft } from "./support/secure-stores.ts";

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

const throughGateway = (_, call, follower) => () => call(follower, "kv/put", { key: "YQ==" });

function throughHttp({ httpUrls, user, password }, _, follower) {
  const headers = { Authorization: `Basic ${btoa(`${user}:${password}`)}` };
  return async () => {
    const request = { method: "PUT", headers, signal: AbortSignal.timeout(requestMsMax) };
    const response = await fetch(`${httpUrls[follower]}/v1/kv/a`, request);
    const text = await response.text();
    if (!response.ok) throw new Error(text);
  };
}

function throughLibrary({ url }) {
  const client = makeKVClient(url, { timeoutMs: requestMsMax });
  atEnd(() => client.close());
  return () => client.put("a", "");
}

const ways = { "etcd's API": throughGateway, HTTP: throughHttp, library: throughLibrary };
const systems = { etcd: [startSecureEtcd, throughGateway] };
for (const [name, program] of Object.entries({ kvraft: binary, other: process.env.OTHER }))
  for (const [way, putOf] of program ? Object.entries(ways) : [])
    systems[`${name}, ${way}`] = [() => startSecureKvraft(program), putOf];

async function measure([start, putOf], signal: string): Promise<Round> {
  const cluster = await start();
  await Bun.sleep(settlingMs);
  const { call, leader } = await logInAtGateway(cluster);
  const [put, pid] = [putOf(cluster, call, (leader + 1) % 3), cluster.pids[leader]];
  await put();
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

async function measureSignal(signal: string, add: (name: string, round: Round) => void): Promise<void> {
  for (let round = 0; round < numberOption("ROUNDS", 7); round++)
    for (const [name, system] of Object.entries(systems)) add(name, await measure(system, signal));
}

async function measureOutage(add: (name: string, round: Round) => void): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const writers = {};
  for (const system of ["etcd", "kvraft"]) {
    const { members } = stack.use(await startCluster(system, await makeLan(3)));
    writers[system] = stack.use(writersAt(members[1], members));
  }
  await Bun.sleep(settlingMs);
  const outage = { direction: "both", ms: numberOption("OUTAGE_MS", 400) };
  for (let round = 0; round < numberOption("ROUNDS", 7); round++)
    for (const system of ["etcd", "kvraft"])
      for (const [name, { errors, longestMs }] of Object.entries(await writers[system].through(outage)))
        add(system === "etcd" ? system : `${system}, ${name}`, { failed: errors.length, longestMs });
}

await runBenchmark(async () => {
  const rows = [];
  for (const signal of namesOption("ONLY", ["SIGKILL", "SIGSTOP", "SIGTERM", "outage"])) {
    const rounds = new Map<string, Round[]>(Object.keys(systems).map((name) => [name, []]));
    const add = (name: string, round: Round) => void rounds.get(name).push(round);
    await (signal === "outage" ? measureOutage(add) : measureSignal(signal, add));
    const longestOf = (name: string): number[] => rounds.get(name).map(({ longestMs }) => longestMs);
    for (const [name, all] of rounds) {
      if (all.length === 0) continue;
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
  printTable(["the fault", "system", "failed", "longest", "etcd / this"], rows);
});

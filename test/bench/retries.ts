/**
 * @benchmark What safe retries cost: HTTP puts with Idempotency-Key, and puts of etcd's API through a follower: ROUNDS=5,
 * PUTS=10000, OTHER=another binary of kvraft
 */
import { startWithHttp } from "../e2e/http-cluster.ts";
import { binary } from "../support/processes/binary.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { atEnd } from "../support/processes/processes.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { callInParallel } from "./support/callers.ts";
import { printTable, ratioWithSpread, withSpread } from "./support/markdown.ts";
import { numberOption } from "./support/options.ts";
import { cpuUsDuring } from "./support/processes.ts";

const puts = numberOption("PUTS", 10_000);
const value = "v".repeat(256);
const idleMs = 4000;

async function send(url: string, request: RequestInit): Promise<void> {
  const response = await fetch(url, request);
  const text = await response.text();
  if (!response.ok) throw new Error(text);
}

/** Returns the workloads on a new cluster. Each resolves with the servers' CPU time for one unit of its work. */
async function workloadsOf(program: string) {
  const cluster = new Cluster({ timings: {}, etcd: {} });
  atEnd(() => cluster[Symbol.asyncDispose]());
  for (const server of cluster.servers) server.binary = program;
  const urls = await startWithHttp(cluster);
  const pids = cluster.servers.map(({ pid }) => pid);
  const perPut = async (put: (follower: number, number: number) => Promise<void>) => {
    const follower = ((await cluster.awaitLeader()) + 1) % urls.length;
    return (
      (await cpuUsDuring(pids, () => callInParallel(64, puts, (number) => put(follower, number)))) / puts
    );
  };
  const http = (headersOf: () => object) => () =>
    perPut((at, number) =>
      send(`${urls[at]}/v1/kv/k${number}`, { method: "PUT", body: value, headers: headersOf() }),
    );
  return {
    idle: async () => (await cpuUsDuring(pids, () => Bun.sleep(idleMs))) / (idleMs / 1000),
    plain: http(() => ({})),
    keyed: http(() => ({ "Idempotency-Key": crypto.randomUUID() })),
    etcd: () =>
      perPut((at, number) => {
        const body = JSON.stringify({ key: btoa(`k${number}`), value: btoa(value) });
        return send(`${cluster.etcdUrls[at]}/v3/kv/put`, { method: "POST", body });
      }),
  };
}

await runBenchmark(async () => {
  const own = await workloadsOf(binary);
  const other = process.env["OTHER"] && (await workloadsOf(process.env["OTHER"]));
  const pairs = {
    ...(other && {
      "idle, for each second: this binary, and the other": [own.idle, other.idle],
      "etcd's API: this binary, and the other": [own.etcd, other.etcd],
      "HTTP: this binary, and the other": [own.plain, other.plain],
    }),
    "HTTP: with Idempotency-Key, and without": [own.keyed, own.plain],
  };
  const rows = [];
  for (const [title, pair] of Object.entries(pairs)) {
    const figures = [[], []];
    // The first round only warms up.
    for (let round = 0; round <= numberOption("ROUNDS", 5); round++)
      for (const [at, run] of pair.entries()) figures[at].push(await run());
    const [first, second] = figures.map((each) => each.slice(1));
    rows.push([title, withSpread(first), withSpread(second), ratioWithSpread(first, second)]);
  }
  console.log("The CPU time of three servers in µs, for each put through a follower.\n");
  printTable(["workload", "first", "second", "first / second"], rows);
});

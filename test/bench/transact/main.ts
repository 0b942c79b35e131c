/**
 * @benchmark Transfers and a bounded counter compared with etcd3's STM on etcd, and the job queue's recipe (needs Go):
 * ROUNDS=3, SECONDS=3, ONLY=transfers, counter, quota or queue, RUNTIME=node (of the clients)
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startEtcdCluster } from "../etcd/cluster.ts";
import { checked, runBenchmark } from "../support/benchmark.ts";
import { printTable, ratioWithSpread, withSpread } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";

const root = join(import.meta.dir, "../../..");
const [rounds, seconds] = [numberOption("ROUNDS", 3), numberOption("SECONDS", 3)];
/** The number of accounts, and that of client processes. */
const transferLoads = [
  [1000, 1],
  [10, 1],
  [2, 1],
  [2, 4],
];
const counterLoads = [
  [1, 1],
  [1, 4],
];
const jobCount = 400;

function startClient(kind, endpoints) {
  const command = [process.env["RUNTIME"] ?? "node", join(import.meta.dir, "client.mjs"), kind, endpoints];
  const child = track(Bun.spawn(command, { stdin: "pipe", stdout: "pipe", stderr: "inherit" }));
  const lines = createInterface({ input: Readable.fromWeb(child.stdout) })[Symbol.asyncIterator]();
  return async (...numbers) => {
    child.stdin.write(`${numbers.join(" ")}\n`);
    await child.stdin.flush();
    return JSON.parse((await lines.next()).value);
  };
}

/** etcd's clients get the shortest path: they know only the leader. */
async function startEtcd() {
  for (const url of (await startEtcdCluster()).urls) {
    const status = await (await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" })).json();
    if (status.leader === status.header.member_id) return url;
  }
  throw new Error("etcd has no leader");
}

async function measure({ kind, clients }, callers, accounts, processes) {
  const results = await Promise.all(
    clients.slice(0, processes).map((run) => run(accounts, callers / processes, seconds)),
  );
  for (const result of results) checked(`${kind} with ${accounts} accounts`, result);
  const latenciesMs = results.flatMap((result) => result.latenciesMs).sort((one, other) => one - other);
  return {
    rate: (1000 * latenciesMs.length) / Math.max(...results.map(({ elapsedMs }) => elapsedMs)),
    p99: latenciesMs[Math.floor(0.99 * latenciesMs.length)],
    slowest: latenciesMs.at(-1),
  };
}

async function compareWithStm(cluster, title, callers, workloads) {
  const stores = Object.entries({ kvraft: cluster.endpoints, etcd: await startEtcd() }).map(
    ([kind, endpoints]) => ({
      kind,
      clients: [1, 2, 3, 4].map(() => startClient(kind, endpoints)),
    }),
  );
  for (const store of stores) for (const processes of [4, 1]) await measure(store, callers, 1000, processes);
  const rows = [];
  for (const [accounts, processes] of workloads) {
    const figures = stores.map(() => []);
    for (let round = 0; round < rounds; round++)
      for (const [at, store] of stores.entries())
        figures[at].push(await measure(store, callers, accounts, processes));
    const [rates, p99s, slowest] = ["rate", "p99", "slowest"].map((name) =>
      figures.map((each) => each.map((figure) => figure[name])),
    );
    const cells = [...rates.map(withSpread), ratioWithSpread(...rates), ...p99s.map(withSpread)];
    rows.push([`${accounts}`, `${processes}`, ...cells, Math.max(...slowest[0]).toFixed(0)]);
  }
  console.log(`${title} by ${callers} callers on three servers.\n`);
  const rateHeads = ["kvraft, commits/s", "etcd, commits/s", "kvraft / etcd"];
  printTable(
    ["accounts", "clients", ...rateHeads, "kvraft, p99 ms", "etcd, p99 ms", "kvraft, slowest ms"],
    rows,
  );
}

async function quota(cluster) {
  const stores = ["kvraft", "quota"].map((kind) => ({
    kind,
    clients: [startClient(kind, cluster.endpoints)],
  }));
  const rates = stores.map(() => []);
  for (const store of stores) await measure(store, 64, 1, 1);
  for (let round = 0; round < rounds; round++)
    for (const [at, store] of stores.entries()) rates[at].push((await measure(store, 64, 1, 1)).rate);
  console.log("\nCalls per second of 64 callers that take from one quota.\n");
  printTable(
    ["increment", "transact with an increment and a put", "ratio"],
    [[...rates.map(withSpread), ratioWithSpread(rates[1], rates[0])]],
  );
}

async function queue(cluster) {
  const recipe = readFileSync(join(root, "docs/recipes/queue.ts"), "utf8");
  const program = join(temporaryDirectory(), "queue.ts");
  const paths = { "kvraft-client": "dist/library/client/kv-client.js", zod: "node_modules/zod/index.js" };
  writeFileSync(
    program,
    recipe.replace(/(?<=from ")(kvraft-client|zod)/g, (name) => join(root, paths[name])),
  );
  const [client, env] = [cluster.client(), cleanEnvironment({ KVRAFT_ENDPOINTS: cluster.endpoints })];
  const rateOf = async (count) => {
    const workers = Array.from({ length: count }, () =>
      track(Bun.spawn([process.execPath, program], { env, stdout: "ignore" })),
    );
    const watches = async () => (await client.status()).reduce((sum, node) => sum + node.watches, 0);
    await until("the workers are idle", async () => (await watches()) === count);
    const jobs = Array.from({ length: jobCount }, (_, at) => [`mail/jobs/${1000 + at}`, `{"to":"${at}@a"}`]);
    const startMs = performance.now();
    await client.batch(jobs.map(([key, value]) => ({ type: "put", key, value })));
    while ((await client.count({ prefix: "mail/jobs/" })) > 0) await Bun.sleep(20);
    const rate = (1000 * jobCount) / (performance.now() - startMs);
    for (const worker of workers) worker.kill();
    await Promise.all(workers.map(({ exited }) => exited));
    return rate;
  };
  const [one, four] = [[], []];
  for (let round = 0; round < rounds; round++) {
    one.push(await rateOf(1));
    four.push(await rateOf(4));
  }
  console.log("\nJobs of 10 ms per second, with the recipe's workers on Bun.\n");
  printTable(
    ["1 worker", "4 workers", "ratio"],
    [[withSpread(one), withSpread(four), ratioWithSpread(four, one)]],
  );
}

const transfers = (cluster) => compareWithStm(cluster, "Transfers", 32, transferLoads);
const counter = (cluster) => compareWithStm(cluster, "Changes of one bounded counter", 64, counterLoads);

await runBenchmark(async () => {
  const [cluster, parts] = [await Cluster.start({ nodes: 3 }), { transfers, counter, quota, queue }];
  for (const name of namesOption("ONLY", Object.keys(parts))) await parts[name](cluster);
});

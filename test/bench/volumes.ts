/** @benchmark One server on a volume of 1 GiB compared with one on 64 GiB (needs root): ROUNDS=5 */
import { statfsSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../support/processes/cluster.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { callInParallel } from "./support/callers.ts";
import { pidsOf } from "./support/cluster-load.ts";
import { printTable, withSpread } from "./support/markdown.ts";
import { numberOption } from "./support/options.ts";
import { mountOwnDisk } from "./support/own-disk.ts";
import { awaitIdle, cpuUsDuring } from "./support/processes.ts";

const value = "v".repeat(256);
const keyCount = 100_000;
const job = (number) => `jobs/${String(number).padStart(9, "0")}`;

/** The callers, the calls of a round, and one call. A refused call ends the benchmark. */
const workloads = {
  puts: [64, 60_000, ({ client }, number) => client.put(`k/${(number * 7919) % keyCount}`, value)],
  "100 puts a second": [1, 200, ({ client }) => Promise.all([client.put("k/0", value), Bun.sleep(10)])],
  "a queue: ten puts and a range deletion": [
    1,
    500,
    async (subject) => {
      await callInParallel(10, 10, () => subject.client.put(job(subject.jobs++), value));
      await subject.client.deleteRange({ start: job(0), end: job(subject.jobs - 5) });
    },
  ],
  "a lease: grant, put, renew, revoke": [
    16,
    2000,
    async ({ client }, number) => {
      const lease = await client.leases.grant({ ttlMs: 60_000 });
      await client.put(`held/${number}`, value, { lease });
      await client.leases.renew(lease);
      await client.leases.revoke(lease);
    },
  ],
};

async function start(size) {
  const { path } = await mountOwnDisk(size);
  const cluster = await Cluster.start({ nodes: 1, timings: {}, dataDir: () => join(path, "data") });
  const client = cluster.client({ timeoutMs: 30_000 });
  await callInParallel(256, keyCount, (number) => client.put(`k/${number}`, value));
  return {
    path,
    client,
    pids: pidsOf(cluster),
    jobs: 0,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

await runBenchmark(async () => {
  await using small = await start("1G");
  await using large = await start("64G");
  const rows = [];
  for (const [name, [callers, count, call]] of Object.entries(workloads)) {
    const measure = async (subject) =>
      (await cpuUsDuring(subject.pids, async () => {
        await callInParallel(callers, count, (number) => call(subject, number));
        await awaitIdle(subject.pids, 200, 10_000);
      })) / count;
    const rounds = [];
    while (rounds.length < numberOption("ROUNDS", 5))
      rounds.push([await measure(small), await measure(large)]);
    rows.push([
      name,
      ...[([a]) => a, ([, b]) => b, ([a, b]) => a / b].map((pick) => withSpread(rounds.map(pick))),
    ]);
  }
  printTable(["CPU time of the server, us", "1 GiB", "64 GiB", "1 GiB / 64 GiB"], rows);
  const { blocks, bfree } = statfsSync(small.path);
  console.log(
    `No call was refused. ${Math.round(100 * (1 - bfree / blocks))} % of the small volume are used.`,
  );
});

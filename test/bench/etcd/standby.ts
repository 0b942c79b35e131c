/**
 * Three members of etcd, and a standby of three servers that forwards to them. Both sync their logs. etcd's Go client
 * writes to etcd as fast as it can while the lag is sampled, then to etcd and to the standby in turns, and then through
 * a promotion. Before that, standby-cost.ts measures what a standby costs etcd while it is not current.
 * ONLY=cost or ONLY=following runs one part.
 *
 * @benchmark The lag of a standby of etcd, forwarded and direct writes, its promotion, and its cost to etcd (needs Go):
 * ONLY=following or ONLY=cost, ROUNDS=5, SECONDS=3
 */
import { goProgram, outputOf } from "../../e2e/outside/programs.ts";
import { EtcdStandby, recordAt } from "../../e2e/outside/standby/standbys.ts";
import { median } from "../store/report.ts";
import { runBenchmark } from "../support/benchmark.ts";
import { printTable, withSpread } from "../support/markdown.ts";
import { numberOption } from "../support/options.ts";
import { totalCpuMs } from "../support/processes.ts";
import { startEtcdCluster } from "./cluster.ts";
import { measureCost } from "./standby-cost.ts";

const [rounds, seconds] = [numberOption("ROUNDS", 5), numberOption("SECONDS", 3)];
const program = await goProgram("load");

async function load(urls, callers, duration = seconds) {
  const flags = [`-endpoints=${urls}`, "-workload=put", `-callers=${callers}`, `-duration=${duration}s`];
  const [rate, count, p99Ms] = (await outputOf([program, ...flags])).split("\n")[1].split(" ").map(Number);
  return { rate, count, p99Ms, meanMs: (1000 * callers) / rate };
}

async function timed(call) {
  const beganMs = performance.now();
  await call();
  return performance.now() - beganMs;
}

/** Calls `sample` until `work` has ended, and returns the results of both. */
async function beside(work, sample) {
  let isOver = false;
  const [samples, ended] = [[], work.finally(() => (isOver = true))];
  while (!isOver) samples.push(await sample());
  return [await ended, samples];
}

async function measureFollowing(etcd, standby) {
  const [client, reader] = [standby.client(), standby.grpc()];
  const pids = [etcd.pids, standby.servers.map(({ pid }) => pid)];
  const before = pids.map(totalCpuMs);
  const [{ rate, count }, lags] = await beside(load(etcd.urls, 64, rounds * seconds), async () => {
    await Bun.sleep(100);
    return (await client.status()).find(({ role }) => role === "leader").standby.lagMs;
  });
  const restMs = await timed(() => recordAt(reader, "k"));
  const micros = pids.map((each, at) => (1000 * (totalCpuMs(each) - before[at])) / count);
  printTable(
    [
      "puts per s at etcd",
      "median lag ms",
      "highest lag ms",
      "caught up after ms",
      "etcd's CPU µs",
      "standby's CPU µs",
    ],
    [[rate, median(lags), Math.max(...lags), restMs, ...micros]],
  );
}

async function measureForwarding(etcd, standby) {
  const rows = [];
  for (const callers of [1, 64]) {
    const pairs = [];
    for (let round = 0; round < rounds; round++)
      pairs.push([await load(etcd.urls, callers), await load(standby.etcdUrls, callers)]);
    const figures = ["meanMs", "p99Ms"].flatMap((name) =>
      [0, 1].map((side) => median(pairs.map((pair) => pair[side][name]))),
    );
    rows.push([
      callers,
      ...figures,
      withSpread(pairs.map(([direct, forwarded]) => forwarded.meanMs / direct.meanMs)),
    ]);
  }
  printTable(
    ["callers", "direct ms", "forwarded ms", "direct p99", "forwarded p99", "forwarded / direct"],
    rows,
  );
}

async function measurePromotion(standby) {
  const client = standby.grpc();
  const promotion = standby.cli(["standby", "promote", "--yes"]).then(({ code, stderr }) => {
    if (code !== 0) throw new Error(stderr);
    return Bun.sleep(500);
  });
  const [, times] = await beside(promotion, () => timed(() => client.call("Put", { key: "k" })));
  printTable(
    ["puts during the promotion", "median ms", "longest ms"],
    [[times.length, median(times), Math.max(...times)]],
  );
}

await runBenchmark(async () => {
  if (process.env.ONLY !== "following") await measureCost(rounds, seconds);
  if (process.env.ONLY === "cost") return;
  const etcd = await startEtcdCluster();
  const standby = await EtcdStandby.of(etcd, { nodes: 3, timings: {}, standby: { forward: true } });
  await load(standby.etcdUrls, 64);
  await measureFollowing(etcd, standby);
  await measureForwarding(etcd, standby);
  await measurePromotion(standby);
});
process.exit();

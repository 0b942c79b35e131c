/**
 * @benchmark The lag of a standby, what it costs its source, a promotion and a seed: ONLY=follow,promote,seed, ROUNDS=3,
 * SECONDS=15, GB=2 (the seed needs ten times as much disk), NODES=3
 */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { awaitFollowing, Link, nameSource, patient, Sites, startAll } from "../e2e/standby/sites.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { pidsOf } from "./support/cluster-load.ts";
import { printTable, withSpread } from "./support/markdown.ts";
import { namesOption, numberOption } from "./support/options.ts";
import { awaitIdle, totalCpuMs } from "./support/processes.ts";

const parts = namesOption("ONLY", ["follow", "promote", "seed"]);
const [rounds, seconds] = [numberOption("ROUNDS", 3), numberOption("SECONDS", 15)];
const [gigabytes, nodes] = [numberOption("GB", 2), numberOption("NODES", 3)];
const [writesPerSecond, keys] = [2_000, 20_000];
const values = Array.from({ length: 1_000 }, () => randomBytes(2048));
/** 20 ms in each direction. */
const distance = { lossPercent: 0, delayPercent: 100, delayMsMin: 20, delayMsMax: 20 };
const shareOf = (times: number[], share: number) =>
  times.toSorted((a, b) => a - b)[Math.ceil(share * times.length) - 1];

await runBenchmark(async () => {
  if (parts.includes("follow") || parts.includes("promote")) {
    await using sites = new Sites({ nodes });
    const { source, standby } = sites;
    using _there = new Link(standby, source, distance);
    using _back = new Link(source, standby, distance);
    const { atSource, atStandby } = await sites.start();
    if (parts.includes("follow")) await follow(sites, atSource, atStandby);
    if (parts.includes("promote")) await promote([source, standby]);
  }
  if (parts.includes("seed")) await seed();
});

/** Calls `put` at a fixed rate until `isOver`. Returns the rate that it has reached. */
async function load(
  put: (key: string, value: Buffer) => Promise<unknown>,
  isOver: () => boolean,
): Promise<number> {
  const [beganMs, open] = [performance.now(), new Set()];
  let at = 0;
  for (; !isOver(); at++) {
    const waitMs = beganMs + (1000 * at) / writesPerSecond - performance.now();
    if (waitMs > 0) await Bun.sleep(waitMs);
    while (open.size >= 5 * writesPerSecond) await Bun.sleep(5);
    const call = put(`key/${(at * 7919) % keys}`, values[at % values.length]).then(() => open.delete(call));
    open.add(call);
  }
  await Promise.all(open);
  return (1000 * at) / (performance.now() - beganMs);
}

function after(ms: number): () => boolean {
  const endMs = performance.now() + ms;
  return () => performance.now() > endMs;
}

async function cpuUnderLoad(cluster: Cluster, client, meanwhile = async (_isOver) => {}) {
  const [pids, isOver] = [pidsOf(cluster), after(1000 * seconds)];
  const beforeMs = totalCpuMs(pids);
  const [rate] = await Promise.all([load((key, value) => client.put(key, value), isOver), meanwhile(isOver)]);
  await awaitIdle(pids, 500, 10_000);
  return { rate, cpuMs: (totalCpuMs(pids) - beforeMs) / seconds };
}

/** The true lag is the time from the source's answer to the event at the standby. */
async function follow({ source, standby }: Sites, atSource, atStandby): Promise<void> {
  await using alone = await Cluster.start({ nodes });
  const atAlone = alone.client(patient);
  const figures = [];
  while (figures.length <= rounds) {
    const [lags, told] = [[], []];
    using watch = atStandby.watch({ key: "probe" });
    await watch.started;
    const arrivals = new Map<number, number>();
    void Array.fromAsync(watch, ({ revision }) => arrivals.set(revision, performance.now()));
    const probe = (client) => async (isOver) => {
      const answers = [];
      for (; !isOver(); await Bun.sleep(20)) {
        answers.push([await client.put("probe", ""), performance.now()]);
        if (client === atSource && answers.length % 4 === 0)
          void atStandby.standby.plan().then(({ lagMs }) => told.push(lagMs));
      }
      if (client !== atSource) return;
      while (!arrivals.has(answers.at(-1)[0])) await Bun.sleep(20);
      lags.push(...answers.map(([revision, atMs]) => arrivals.get(revision) - atMs));
    };
    const standbyBeforeMs = totalCpuMs(pidsOf(standby));
    const [without, beside] = [
      await cpuUnderLoad(alone, atAlone, probe(atAlone)),
      await cpuUnderLoad(source, atSource, probe(atSource)),
    ];
    figures.push({
      "writes a second": beside.rate,
      "lag, p50, ms": shareOf(lags, 0.5),
      "lag, p99, ms": shareOf(lags, 0.99),
      "lag in the status, p99, ms": shareOf(told, 0.99),
      "CPU of a cluster alone, ms a second": without.cpuMs,
      "CPU of the source, ms a second": beside.cpuMs,
      "CPU of the standby, ms a second": (totalCpuMs(pidsOf(standby)) - standbyBeforeMs) / seconds,
      "CPU of the source, %": (100 * beside.cpuMs) / without.cpuMs,
    });
  }
  // The first round only warms up.
  printTable(
    ["following", "figure"],
    Object.keys(figures[0]).map((what) => [what, withSpread(figures.slice(1).map((each) => each[what]))]),
  );
}

/** The pause lasts from the last answer of the old primary to the first of the new one. Refused writers try the other. */
async function promote(clusters: Cluster[]): Promise<void> {
  nameSource(clusters[0], clusters[1]);
  for (const index of clusters[0].ports.keys()) {
    await clusters[0].stop(index);
    clusters[0].restart(index);
    await clusters[0].awaitEqual();
  }
  const clients = clusters.map((cluster) => cluster.client(patient));
  const pauses = [];
  for (let turn = 0; turn < 2 * rounds; turn++) {
    const [from, to] = [clients[turn % 2], clients[1 - (turn % 2)]];
    await awaitFollowing(clusters[1 - (turn % 2)]);
    let [lastMs, firstMs, isOver, moved] = [0, 0, false, undefined];
    const move = async () => {
      while (!(await to.put("first", "").catch(() => false))) await Bun.sleep(10);
      firstMs = performance.now();
    };
    const put = async (key, value) => {
      if (moved === undefined && (await from.put(key, value).catch(() => false))) {
        lastMs = performance.now();
        return;
      }
      moved ??= move();
      await moved;
      await to.put(key, value);
    };
    const writing = load(put, () => isOver);
    await Bun.sleep(3_000);
    await to.standby.promote();
    await Bun.sleep(1_000);
    isOver = true;
    await writing;
    pauses.push(firstMs - lastMs);
  }
  printTable(["planned promotion", "figure"], [["writes pause, ms", withSpread(pauses)]]);
}

async function seed(): Promise<void> {
  await using sites = new Sites({ nodes });
  const { source, standby } = sites;
  using _link = new Link(standby, source, distance);
  startAll(source);
  const client = source.client(patient);
  let next = 0;
  const fill = async () => {
    while (next * 2048 < gigabytes * 1e9)
      await client.batch(
        Array.from({ length: 100 }, () => ({
          type: "put",
          key: `old/${`${next++}`.padStart(9, "0")}`,
          value: randomBytes(2048),
        })),
      );
  };
  await Promise.all(Array.from({ length: 8 }, fill));
  await awaitIdle(pidsOf(source), 2_000, 120_000);
  // The peak of a process would include the filling.
  for (const pid of pidsOf(source)) await Bun.write(`/proc/${pid}/clear_refs`, "5");
  let isOver = false;
  const writing = load(
    (key, value) => client.put(key, value),
    () => isOver,
  );
  const beganMs = performance.now();
  startAll(standby);
  await awaitFollowing(standby, 3_600_000).finally(() => (isOver = true));
  const seedSeconds = (performance.now() - beganMs) / 1000;
  const peakOf = (pid) =>
    (Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]) * 1024) / 1e6;
  const peaksOf = (cluster) =>
    pidsOf(cluster)
      .map((pid) => Math.round(peakOf(pid)))
      .join(", ");
  printTable(
    [`seeding ${gigabytes} GB`, "figure"],
    [
      ["until all servers vote, s", seedSeconds],
      ["writes a second meanwhile", await writing],
      ["peak memory at the standby, MB", peaksOf(standby)],
      ["peak memory at the source, MB", peaksOf(source)],
    ],
  );
}

/**
 * @benchmark A large state is loaded, sent to a new node, opened again and deleted: GB=12 (needs four times as much
 * disk), BYTES=4096 (of a value), ROUNDS=5, SECONDS=2, WARM_UP=6, JOINS=5 (only joins, under a full load of puts)
 */
import { readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Cluster } from "../support/processes/cluster.ts";
import { until } from "../support/wait.ts";
import { keyAt, medianOf } from "./data/cluster.ts";
import { withCluster } from "./operations/cluster.ts";
import { checked, runBenchmark } from "./support/benchmark.ts";
import { fillKeys, loadLeader, type Measured, pidsOf } from "./support/cluster-load.ts";
import { type Figure, printFigures, printTable, rounded } from "./support/markdown.ts";
import { numberOption } from "./support/options.ts";
import { awaitIdle, cpuMsOf } from "./support/processes.ts";

const stateBytes = numberOption("GB", 12) * 1e9;
const valueBytes = numberOption("BYTES", 4096);
const rounds = numberOption("ROUNDS", 5);
const seconds = numberOption("SECONDS", 2);
const warmUpSeconds = numberOption("WARM_UP", 6);
const keyCount = Math.ceil(stateBytes / valueBytes);
const batchKeys = Math.min(500, Math.ceil(2 ** 19 / valueBytes));
/** A prime. Multiplying by it visits each key once in a scattered order, so that all runs overlap and merges have work. */
const stride = 15_485_863;
const stepMsMax = 3_600_000;
/** The space counts as returned when each directory has less than this. The log and the history of other keys stay. */
const emptyBytes = 300e6 + stateBytes / 50;

const rows: (string | number)[][] = [];
const figures: Figure[] = [];
let peakMegabytes = 0;

await runBenchmark(async () => {
  if (process.env.JOINS !== undefined)
    return withCluster({ nodes: 1 }, (cluster) => measureJoins(cluster, numberOption("JOINS", 5)));
  await withCluster({ nodes: 1 }, async (cluster) => {
    await step(cluster, "load", () => load(cluster));
    await step(cluster, "merges settle", () => settle(cluster));
    await step(cluster, "a second node joins", () => addNode(cluster));
    for (const index of [1, 0]) {
      await cluster.kill9(index);
      await step(cluster, `node ${index + 1} restarts after kill -9`, () => restart(cluster, index));
    }
    await step(cluster, "puts", () => withCluster({ nodes: 1 }, (small) => comparePuts(small, cluster)));
    await besideRequests(cluster, "delete all", () => deleteAll(cluster));
    await besideRequests(cluster, "the space returns", async () => {
      while (Math.max(...[0, 1].map((index) => directoryBytes(cluster.dataDir(index)))) > emptyBytes)
        await Bun.sleep(500);
    });
  });
  console.log(`\n${rounded(keyCount)} random values of ${valueBytes} bytes. Pairs are node 1 and node 2.\n`);
  printTable(["step", "s", "CPU, s", "peak memory since the start, MB", "directory afterwards, GB"], rows);
  printFigures([["peak memory of a node, MB", peakMegabytes], ...figures]);
});

async function step(cluster: Cluster, name: string, run: () => Promise<unknown>): Promise<void> {
  const before = new Map(pidsOf(cluster).map((pid) => [pid, cpuMsOf(pid)]));
  const startMs = performance.now();
  await run();
  const pids = pidsOf(cluster);
  const peaks = pids.map(peakMegabytesOf);
  peakMegabytes = Math.max(peakMegabytes, ...peaks);
  const columns = [
    [(performance.now() - startMs) / 1000],
    pids.map((pid) => (cpuMsOf(pid) - (before.get(pid) ?? 0)) / 1000),
    peaks,
    pids.map((_, index) => directoryBytes(cluster.dataDir(index)) / 1e9),
  ];
  rows.push([name, ...columns.map((numbers) => numbers.map(rounded).join("; "))]);
  console.error(rows.at(-1)!.join(" | "));
}

async function load(cluster: Cluster): Promise<void> {
  const client = cluster.client({ timeoutMs: stepMsMax });
  // Values are slices of far more random bytes than a block or a file has, so nothing could compress them.
  const random = crypto.getRandomValues(new Uint8Array(2 ** 26 + valueBytes));
  let next = 0;
  const nextPut = () => {
    const number = next++;
    const start = (number * (valueBytes + 1)) % 2 ** 26;
    const key = keyAt((number * stride) % keyCount);
    return { type: "put", key, value: random.subarray(start, start + valueBytes) } as const;
  };
  const write = async () => {
    while (next < keyCount)
      await client.batch(Array.from({ length: Math.min(batchKeys, keyCount - next) }, nextPut));
  };
  await Promise.all(Array.from({ length: 4 }, write));
}

function settle(cluster: Cluster): Promise<void> {
  return awaitIdle(pidsOf(cluster), 5_000, stepMsMax);
}

async function addNode(cluster: Cluster): Promise<void> {
  const index = cluster.add();
  cluster.join(index, 0);
  const revision = await cluster.client({ timeoutMs: stepMsMax }).put("joined", "");
  const hasAll = async () => {
    await Bun.sleep(500);
    return ((await cluster.status())[index]!.revision ?? 0) >= revision;
  };
  await until("the new node has the state", hasAll, stepMsMax);
}

/** Lets learners join, one at a time, beside as many puts as the voter takes. */
async function measureJoins(cluster: Cluster, count: number): Promise<void> {
  await load(cluster);
  const options = { prefix: "other:" };
  await loadLeader(cluster, warmUpSeconds, options);
  const joins: number[][] = [];
  while (joins.length < count) {
    await awaitIdle(pidsOf(cluster), 1_000, 20_000);
    const alone = checked("puts", await loadLeader(cluster, seconds, options));
    const index = cluster.add();
    const logged = (line: RegExp) =>
      until(`${line}`, () => line.exec(cluster.logOf(index)) ?? undefined, stepMsMax);
    cluster.join(index, 0);
    await logged(/Fetching the state/);
    const startMs = performance.now();
    let megabytesPerSecond = 0;
    const [beside] = await Promise.all([
      loadLeader(cluster, () => megabytesPerSecond > 0, options),
      logged(/Installed the state.*: (\d+) bytes/).then(([, bytes]) => {
        megabytesPerSecond = Number(bytes) / 1000 / (performance.now() - startMs);
      }),
    ]);
    joins.push([megabytesPerSecond, alone.perSecond, checked("puts", beside).perSecond / alone.perSecond]);
    console.error(joins.at(-1)!.map(rounded).join(" | "));
    await cluster.cli(["member", "remove", cluster.address(index)]);
    await cluster.kill9(index);
    rmSync(cluster.dataDir(index), { recursive: true });
  }
  printTable(
    ["join, MB/s", "puts a second before it", "share of that rate during it"],
    joins.map((row) => row.map(rounded)),
  );
}

async function restart(cluster: Cluster, index: number): Promise<void> {
  cluster.restart(index);
  const client = cluster.client({ timeoutMs: stepMsMax }, [cluster.ports[index]!]);
  const read = () => client.getStale(keyAt(0)).catch(() => undefined);
  await until("a value", async () => (await read())?.value, stepMsMax);
  await cluster.awaitLeader(stepMsMax);
}

/** Measures puts of 256 bytes to random keys of each state, in turns. Both clusters have a voter and a learner. */
async function comparePuts(small: Cluster, large: Cluster): Promise<void> {
  await fillKeys(small);
  await addNode(small);
  await loadLeader(small, warmUpSeconds);
  await loadLeader(large, warmUpSeconds, { keyCount });
  await Promise.all([small, large].map(settle));
  const pairs: { few: Measured; many: Measured }[] = [];
  while (pairs.length < rounds) {
    const few = checked("puts", await loadLeader(small, seconds));
    const many = checked("puts", await loadLeader(large, seconds, { keyCount }));
    pairs.push({ few, many });
    const figures = [few, many].map(
      (each) => `${rounded(each.perSecond)}/s, ${rounded(each.serverCpuUs)} us`,
    );
    console.error(`  puts on 100,000 keys and on the large state: ${figures.join("; ")}`);
  }
  const ratio = medianOf(pairs, ({ few, many }) => many.perSecond / few.perSecond);
  figures.push(["rate of puts, times that on 100,000 keys", ratio]);
}

async function deleteAll(cluster: Cluster): Promise<void> {
  const client = cluster.client({ timeoutMs: stepMsMax });
  const deleted = await client.deleteRange({ prefix: "key:" });
  if (deleted !== keyCount) throw new Error(`Deleted ${deleted} keys instead of ${keyCount}`);
  // The history would keep the deleted values for a while.
  await client.compact();
}

/** Runs a step while other clients put and get 500 times a second. */
async function besideRequests(cluster: Cluster, name: string, run: () => Promise<void>): Promise<void> {
  let isDone = false;
  const options = { prefix: "other:", keyCount: 1000, mix: { put: 1, get: 1 }, connections: 1, rate: 500 };
  const [requests] = await Promise.all([
    loadLeader(cluster, () => isDone, options),
    step(cluster, name, run).finally(() => {
      isDone = true;
    }),
  ]);
  console.error(`  p99 of other requests: ${rounded(checked(name, requests).p99Ms)} ms`);
  rows.at(-1)![0] = `${name} (p99 of other requests: ${rounded(requests.p99Ms)} ms)`;
}

function peakMegabytesOf(pid: number): number {
  return (Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]) * 1024) / 1e6;
}

function directoryBytes(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  return names.reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

/**
 * The latency of a quiet client: alone, and beside a loud one. With the loads `lists`, `large` and `watches`, there is one
 * server, and a second server without a loud client shows what the shared cores and the shared disk cost. The floods of
 * writes go to three members.
 *
 * @benchmark A quiet client with a noisy neighbour, on each port and on etcd (needs Go):
 * ONLY=lists,large,watches,puts,connections,puts-16k,batches, THROUGH=etcd,port,library,http, ROUNDS=3, SECONDS=2
 */

import { join } from "node:path";
import { goProgram, outputOf } from "../../e2e/outside/programs.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { startEtcdCluster } from "../etcd/cluster.ts";
import { runBenchmark } from "../support/benchmark.ts";
import { printTable } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";
import { awaitIdle, totalCpuMs } from "../support/processes.ts";

const [rounds, seconds] = [numberOption("ROUNDS", 3), numberOption("SECONDS", 2)];
const load = await goProgram("load");
const child = [process.execPath, join(import.meta.dir, "child.ts")];
const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];

const floods = {
  puts: ["-workload=puts", "-callers=5000"],
  connections: ["-workload=puts", "-callers=5000", "-connections=50"],
  "puts-16k": ["-workload=puts-16k", "-callers=1000"],
  batches: ["-workload=batches", "-callers=200"],
};

async function start(way, nodes = 1) {
  if (way === "etcd") {
    const { urls, pids } = await startEtcdCluster(nodes);
    return { urls, pids, command: [load, `-endpoints=${urls}`] };
  }
  const listen = `127.0.0.1:${freePorts(1)[0]}`;
  const settings = way === "http" ? { http: { listen } } : {};
  const cluster = await Cluster.start({ nodes, etcd: {}, timings: {}, settings });
  const addresses = cluster.servers.map((_, index) => cluster.address(index));
  const endpoint = { port: cluster.etcdUrls, library: addresses, http: `http://${listen}` }[way];
  const command = [...(way === "port" ? [load] : child), `-endpoints=${endpoint}`];
  return { urls: cluster.etcdUrls, pids: cluster.servers.map(({ pid }) => pid), command };
}

function figuresOf(output) {
  const [rate, count, p99Ms, medianMs] = output.trim().split("\n").at(-1).split(" ").map(Number);
  return { rate, count, p99Ms, medianMs };
}

/** Returns the figures of gets and of puts. */
function measureQuiet(command) {
  const flags = ["-callers=1", "-rate=200", `-duration=${seconds}s`];
  const run = (kind) => outputOf([...command, `-workload=quiet-${kind}`, ...flags]);
  return Promise.all(["get", "put"].map(async (kind) => figuresOf(await run(kind))));
}

/** Resolves when the load has begun. */
async function startLoud(command) {
  const loud = track(Bun.spawn(command, { stdout: "pipe" }));
  const reader = loud.stdout.getReader();
  await reader.read();
  reader.releaseLock();
  return loud;
}

async function measureFlood(way, flood) {
  const { pids, command } = await start(way, 3);
  const all = [];
  while (all.length < rounds) {
    await awaitIdle(pids, 300, 20_000);
    const [, alone] = await measureQuiet(command);
    const cpuMs = totalCpuMs(pids);
    // With a low priority the flood would not saturate the servers. It must outlast the start of the quiet client.
    const loud = await startLoud([...command, ...floods[flood], `-duration=${seconds + 6}s`]);
    await Bun.sleep(2000);
    const [get, put] = await measureQuiet(command);
    // A flood whose calls time out has no figures.
    const { rate, count } = figuresOf(Buffer.concat(await Array.fromAsync(loud.stdout)).toString());
    const cpuUs = (1000 * (totalCpuMs(pids) - cpuMs)) / count;
    all.push([alone.medianMs, put.medianMs, put.p99Ms, get.medianMs, get.p99Ms, rate || Number.NaN, cpuUs]);
  }
  await cleanUp();
  return all[0].map((_, column) => median(all.map((round) => round[column])));
}

async function measure(way, loudness) {
  const { urls, pids, command } = await start(way);
  await outputOf([load, `-endpoints=${urls}`, "-workload=lists", "-prepare"]);
  const other = await start(way);
  const [alone, beside, apart] = [[], [], []];
  while (alone.length < rounds) {
    await awaitIdle(pids, 300, 20_000);
    alone.push(await measureQuiet(command));
    const flags = [`-workload=${loudness}`, "-callers=64", "-duration=60s"];
    // A real loud client has a machine of its own.
    const loud = await startLoud(["nice", "-n", "19", ...command, ...flags]);
    beside.push(await measureQuiet(command));
    apart.push(await measureQuiet(other.command));
    if (loud.exitCode !== null) throw new Error(`The loud client has failed: ${loudness} through ${way}`);
    loud.kill("SIGKILL");
  }
  await cleanUp();
  return [0, 1].flatMap((kind) => {
    const [usual, loaded, floor] = [alone, beside, apart].map((all) =>
      median(all.map((each) => each[kind].p99Ms)),
    );
    return [usual, loaded, loaded / usual, floor];
  });
}

const [rows, floodRows] = [[], []];
await runBenchmark(async () => {
  for (const loudness of namesOption("ONLY", ["lists", "large", "watches", ...Object.keys(floods)]))
    for (const way of namesOption("THROUGH", ["etcd", "port", "library", "http"])) {
      const name = `${loudness}: ${way}`;
      // On HTTP/1.1, a connection has one request at a time.
      if (way === "http" && loudness !== "lists" && loudness !== "large") continue;
      if (loudness in floods) floodRows.push([name, ...(await measureFlood(way, loudness))]);
      else rows.push([name, ...(await measure(way, loudness))]);
    }
  const heads = ["get", "put"].flatMap((kind) => [`${kind} alone`, "beside it", "times", "other server"]);
  if (rows.length > 0) printTable(["p99, ms", ...heads], rows);
  const floodHeads = ["put alone", "put", "p99", "get", "p99", "flood, calls/s", "CPU, us/call"];
  if (floodRows.length > 0) printTable(["median, ms", ...floodHeads], floodRows);
});

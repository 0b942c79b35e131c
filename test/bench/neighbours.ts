/**
 * The p99 of a quiet client: alone, and beside one loud connection. Meanwhile, a second server without a loud client shows
 * what the shared cores and the shared disk cost.
 *
 * @benchmark A quiet client with a noisy neighbour, on each port and on etcd (needs Go): ONLY=lists,large,watches,
 * THROUGH=etcd,port,library,http, ROUNDS=3, SECONDS=2
 */

import { join } from "node:path";
import { goProgram, outputOf } from "../e2e/outside/programs.ts";
import { Cluster } from "../support/processes/cluster.ts";
import { freePorts } from "../support/processes/ports.ts";
import { cleanUp, track } from "../support/processes/processes.ts";
import { runBenchmark } from "./benchmark.ts";
import { startEtcdCluster } from "./etcd-cluster.ts";
import { printTable } from "./markdown.ts";
import { namesOption, numberOption } from "./options.ts";
import { awaitIdle } from "./processes.ts";

const [rounds, seconds] = [numberOption("ROUNDS", 3), numberOption("SECONDS", 2)];
const load = await goProgram("load");
const child = [process.execPath, join(import.meta.dir, "neighbour-child.ts")];
const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];

async function start(way) {
  if (way === "etcd") {
    const { urls, pids } = await startEtcdCluster(1);
    return { urls, pids, command: [load, `-endpoints=${urls}`] };
  }
  const listen = `127.0.0.1:${freePorts(1)[0]}`;
  const cluster = await Cluster.start({ nodes: 1, etcd: {}, timings: {}, settings: { http: { listen } } });
  const endpoint = { port: cluster.etcdUrls, library: cluster.address(0), http: `http://${listen}` }[way];
  const command = [...(way === "port" ? [load] : child), `-endpoints=${endpoint}`];
  return { urls: cluster.etcdUrls, pids: [cluster.servers[0].pid], command };
}

/** Returns the p99 of gets and of puts. */
function measureQuiet(command) {
  const flags = ["-callers=1", "-rate=200", `-duration=${seconds}s`];
  const run = (kind) => outputOf([...command, `-workload=quiet-${kind}`, ...flags]);
  return Promise.all(["get", "put"].map(async (kind) => Number((await run(kind)).split(" ").at(-1))));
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
    const loud = track(Bun.spawn(["nice", "-n", "19", ...command, ...flags], { stdout: "pipe" }));
    await loud.stdout.getReader().read();
    beside.push(await measureQuiet(command));
    apart.push(await measureQuiet(other.command));
    if (loud.exitCode !== null) throw new Error(`The loud client has failed: ${loudness} through ${way}`);
    loud.kill("SIGKILL");
  }
  await cleanUp();
  return [0, 1].flatMap((kind) => {
    const [usual, loaded, floor] = [alone, beside, apart].map((all) => median(all.map((each) => each[kind])));
    return [usual, loaded, loaded / usual, floor];
  });
}

const rows = [];
await runBenchmark(async () => {
  for (const loudness of namesOption("ONLY", ["lists", "large", "watches"]))
    for (const way of namesOption("THROUGH", ["etcd", "port", "library", "http"]))
      if (way !== "http" || loudness !== "watches")
        rows.push([`${loudness}: ${way}`, ...(await measure(way, loudness))]);
  printTable(
    ["p99, ms", ...["get", "put"].flatMap((kind) => [`${kind} alone`, "beside it", "times", "other server"])],
    rows,
  );
});

/**
 * @benchmark Idle servers, light load and single commands compared with etcd (needs Go): ROUNDS=3, ONLY=idle,
 * RUNTIME=node (of the clients), OTHER=another binary of kvraft
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { background, goProgram } from "../e2e/outside/programs.ts";
import { binary, cleanEnvironment } from "../support/processes/binary.ts";
import { freePorts } from "../support/processes/ports.ts";
import { temporaryDirectory, track } from "../support/processes/processes.ts";
import { runBenchmark } from "./benchmark.ts";
import { startEtcdCluster } from "./etcd-cluster.ts";
import { printTable, ratioWithSpread, withSpread } from "./markdown.ts";
import { namesOption, numberOption } from "./options.ts";
import { cpuUsDuring } from "./processes.ts";

const workloads = ["idle", "trickle", "get-1", "put-1", "get-64", "put-64", "command"];
const commandCount = 60;

/**
 * Returns a function that runs a workload in a client's process, and returns the number of calls. The runtime matters:
 * etcd needs much more CPU time for the same gets if its client runs on Bun.
 */
function startClient(kind, endpoints) {
  const command = [
    process.env["RUNTIME"] ?? "node",
    join(import.meta.dir, "everyday-client.mjs"),
    kind,
    endpoints,
  ];
  const child = track(Bun.spawn(command, { stdin: "pipe", stdout: "pipe", stderr: "inherit" }));
  const lines = createInterface({ input: Readable.fromWeb(child.stdout) })[Symbol.asyncIterator]();
  return async (name) => {
    child.stdin.write(`${name}\n`);
    await child.stdin.flush();
    const { done, value } = await lines.next();
    if (done) throw new Error(`The client of ${kind} has failed`);
    return Number(value);
  };
}

function outputOf(command, variables) {
  const { success, stdout, stderr } = Bun.spawnSync(command, {
    env: cleanEnvironment(variables),
    timeout: 20_000,
  });
  if (!success) throw new Error(`${command.join(" ")} has failed: ${stderr}`);
  return String(stdout);
}

function startKvraft(name, program) {
  const [cwd, servers] = [temporaryDirectory(), freePorts(3).map((port) => `127.0.0.1:${port}`)];
  const pids = servers.map((_, me) => {
    writeFileSync(join(cwd, `${me}.yml`), JSON.stringify({ me, servers }));
    return background([program, "server", `${me}.yml`], { cwd }).child.pid;
  });
  const variables = { KVRAFT_ENDPOINTS: `${servers}` };
  return { name, pids, program, variables, run: startClient("kvraft", `${servers}`) };
}

/** Its clients get the shortest path: they know only the leader. */
async function startEtcd() {
  const [program, { urls, pids }] = [await goProgram("etcdctl"), await startEtcdCluster()];
  const members = JSON.parse(
    outputOf([program, "endpoint", "status", "-w", "json"], { ETCDCTL_ENDPOINTS: `${urls}` }),
  );
  const leader = members.find(({ Status }) => Status.leader === Status.header.member_id).Endpoint;
  return {
    name: "etcd",
    pids,
    program,
    variables: { ETCDCTL_ENDPOINTS: leader },
    run: startClient("etcd", leader),
  };
}

async function measure(name, { pids, program, variables, run }) {
  if (name === "command") {
    const startMs = performance.now();
    for (let left = commandCount; left > 0; left--) outputOf([program, "get", "k1"], variables);
    return (1000 * (performance.now() - startMs)) / commandCount;
  }
  let count = 0;
  const cpuUs = await cpuUsDuring(pids, async () => {
    count = await run(name);
  });
  return cpuUs / count;
}

await runBenchmark(async () => {
  const { OTHER } = process.env;
  const stores = [
    startKvraft("kvraft", binary),
    await startEtcd(),
    ...(OTHER ? [startKvraft("other", OTHER)] : []),
  ];
  for (const { run } of stores) for (const name of ["put-64", "get-64"]) await run(name);
  await Bun.sleep(5000);
  const rows = [];
  for (const name of namesOption("ONLY", workloads)) {
    const figures = stores.map(() => []);
    for (let round = 0; round < numberOption("ROUNDS", 3); round++)
      for (const [at, store] of stores.entries()) figures[at].push(await measure(name, store));
    const ratios = figures.slice(1).map((theirs) => ratioWithSpread(theirs, figures[0]));
    rows.push([name, ...figures.map(withSpread), ...ratios]);
  }
  console.log(
    "Microseconds for each call or idle second: the CPU time of three servers, or the wall time of a command.\n",
  );
  const names = stores.map(({ name }) => name);
  printTable(["", ...names, ...names.slice(1).map((name) => `${name} / kvraft`)], rows);
});

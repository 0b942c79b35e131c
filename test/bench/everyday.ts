/**
 * @benchmark Idle servers, light load and single commands compared with etcd (needs Go): ROUNDS=3, ONLY=idle, OTHER=another
 * binary of kvraft
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Etcd3 } from "etcd3";
import { makeKVClient } from "../../src/client/kv-client.ts";
import { binary, cleanEnvironment } from "../e2e/binary.ts";
import { background, goProgram } from "../e2e/outside/programs.ts";
import { freePorts } from "../e2e/ports.ts";
import { atEnd, temporaryDirectory } from "../e2e/processes.ts";
import { runBenchmark } from "./benchmark.ts";
import { callInParallel } from "./callers.ts";
import { startEtcdCluster } from "./etcd-cluster.ts";
import { printTable, withSpread } from "./markdown.ts";
import { namesOption, numberOption } from "./options.ts";
import { cpuUsDuring } from "./processes.ts";

const value = "v".repeat(256);
const keyCount = 1000;

const put = (store, number) => store.put(`k${number % keyCount}`);
async function get(store, number) {
  if ((await store.get(`k${number % keyCount}`)) !== value)
    throw new Error(`${store.name} gives a wrong value`);
}

/** The callers, the calls of a round, and one call. */
const workloads = {
  idle: [1, 5, () => Bun.sleep(1000)],
  trickle: [1, 400, (store, number) => Promise.all([Bun.sleep(10), (number % 5 ? get : put)(store, number)])],
  "get-1": [1, 4000, get],
  "put-1": [1, 1500, put],
  "get-64": [64, 15_000, get],
  "put-64": [64, 30_000, put],
  command: [1, 60, (store) => outputOf([store.program, "get", "k1"], store.variables)],
};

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
  const client = makeKVClient(servers, { timeoutMs: 30_000 });
  atEnd(() => client.close());
  const variables = { KVRAFT_ENDPOINTS: `${servers}` };
  return {
    name,
    pids,
    program,
    variables,
    get: (key) => client.get(key),
    put: (key) => client.put(key, value),
  };
}

/** Its clients get the shortest path: they know only the leader. */
async function startEtcd() {
  const [program, { urls, pids }] = [await goProgram("etcdctl"), await startEtcdCluster()];
  const members = JSON.parse(
    outputOf([program, "endpoint", "status", "-w", "json"], { ETCDCTL_ENDPOINTS: `${urls}` }),
  );
  const leader = members.find(({ Status }) => Status.leader === Status.header.member_id).Endpoint;
  const client = new Etcd3({ hosts: leader });
  atEnd(() => client.close());
  const calls = { get: (key) => client.get(key).string(), put: (key) => client.put(key).value(value).exec() };
  return { name: "etcd", pids, program, variables: { ETCDCTL_ENDPOINTS: leader }, ...calls };
}

async function measure(name, store) {
  const [callers, count, call] = workloads[name];
  const startMs = performance.now();
  const cpuUs = await cpuUsDuring(store.pids, () =>
    callInParallel(callers, count, (number) => call(store, number)),
  );
  return (name === "command" ? 1000 * (performance.now() - startMs) : cpuUs) / count;
}

await runBenchmark(async () => {
  const { OTHER } = process.env;
  const stores = [
    startKvraft("kvraft", binary),
    await startEtcd(),
    ...(OTHER ? [startKvraft("other", OTHER)] : []),
  ];
  for (const store of stores)
    for (const call of [put, get]) await callInParallel(16, 3 * keyCount, (number) => call(store, number));
  await Bun.sleep(5000);
  const rows = [];
  for (const name of namesOption("ONLY", Object.keys(workloads))) {
    const figures = stores.map(() => []);
    for (let round = 0; round < numberOption("ROUNDS", 3); round++)
      for (const [at, store] of stores.entries()) figures[at].push(await measure(name, store));
    const ratios = figures.slice(1).map((theirs) => theirs.map((us, round) => us / figures[0][round]));
    rows.push([name, ...[...figures, ...ratios].map(withSpread)]);
  }
  console.log(
    "Microseconds for each call or idle second: the CPU time of three servers, or the wall time of a command.\n",
  );
  const names = stores.map(({ name }) => name);
  printTable(["", ...names, ...names.slice(1).map((name) => `${name} / kvraft`)], rows);
});

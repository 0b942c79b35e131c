/**
 * @benchmark A secure cluster compared with an open one: ROUNDS=5, ONLY=get-1,command, RUNTIME=node (of the clients)
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeKVClient } from "../../src/client/kv-client.ts";
import { binary, cleanEnvironment } from "../support/processes/binary.ts";
import { freePorts } from "../support/processes/ports.ts";
import { temporaryDirectory, track } from "../support/processes/processes.ts";
import { outputOf, startKvraft } from "./everyday/stores.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { printTable, ratioWithSpread, withSpread } from "./support/markdown.ts";
import { namesOption, numberOption } from "./support/options.ts";
import { cpuUsDuring } from "./support/processes.ts";

async function wallUsOf(count, work) {
  const startMs = performance.now();
  for (let left = count; left > 0; left--) await work();
  return { "wall time": (1000 * (performance.now() - startMs)) / count };
}

const load = (name) => async (store) => {
  let [count, clientUs] = [0, 0];
  const serverUs = await cpuUsDuring(store.pids, async () => {
    clientUs = await cpuUsDuring([store.clientPid], async () => {
      count = await store.run(name);
    });
  });
  return { "servers' CPU": serverUs / count, "client's CPU": clientUs / count };
};

/** From the start of a new single server until it is ready. */
async function start({ file }) {
  const cwd = temporaryDirectory();
  const servers = [`127.0.0.1:${freePorts(1)[0]}`];
  writeFileSync(join(cwd, "a.yml"), JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), servers }));
  let child;
  const figures = await wallUsOf(1, async () => {
    child = track(Bun.spawn([binary, "server", "a.yml"], { cwd, env: cleanEnvironment(), stderr: "pipe" }));
    for await (const bytes of child.stderr) if (Buffer.from(bytes).includes(" ready:")) break;
  });
  child.kill(9);
  return figures;
}

async function logins({ variables }) {
  const servers = variables.KVRAFT_URL ?? variables.KVRAFT_ENDPOINTS;
  let clients = [];
  const figures = await wallUsOf(1, () => {
    clients = Array.from({ length: 1000 }, () => makeKVClient(servers, { timeoutMs: 60_000 }));
    return Promise.all(clients.map((client) => client.get("k1")));
  });
  await Promise.all(clients.map((client) => client.close()));
  return figures;
}

const workloads = {
  ...Object.fromEntries(["get-1", "put-1", "get-64", "put-64"].map((name) => [name, load(name)])),
  command: ({ variables }) => wallUsOf(30, () => outputOf([binary, "get", "k1"], variables)),
  "administrator's command": ({ file }) => wallUsOf(15, () => outputOf([binary, "-c", file, "get", "k1"])),
  start,
  "1000 new clients": logins,
};

await runBenchmark(async () => {
  const stores = [startKvraft("open", binary), startKvraft("secure", binary, true)];
  for (const { run } of stores) for (const name of ["put-64", "get-64", "get-1"]) await run(name);
  const rows = [];
  for (const name of namesOption("ONLY", Object.keys(workloads))) {
    const rounds = stores.map(() => []);
    for (let round = 0; round < numberOption("ROUNDS", 5); round++)
      for (const [at, store] of stores.entries()) rounds[at].push(await workloads[name](store));
    for (const what of Object.keys(rounds[0][0])) {
      const [open, secure] = rounds.map((all) => all.map((figures) => figures[what]));
      rows.push([name, what, withSpread(open), withSpread(secure), ratioWithSpread(secure, open)]);
    }
  }
  console.log("Microseconds for each call, command or start, and for all 1000 clients.\n");
  printTable(["", "", "open", "secure", "secure / open"], rows);
});

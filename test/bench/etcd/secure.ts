/**
 * etcd's Go client, with TLS and a login, runs against three members of etcd, and against the main port and the etcd port of
 * three secure members of kvraft. The three take turns.
 *
 * @benchmark etcd's API with TLS and a login, interleaved with a secure etcd (needs Go):
 * ONLY=put,get,txn,list,watch,mutex,login, CLIENTS=1,64, ROUNDS=3, SECONDS=2, WARM_UP=1
 */
import { goProgram, outputOf } from "../../e2e/outside/programs.ts";
import { binary } from "../../support/processes/binary.ts";
import { track } from "../../support/processes/processes.ts";
import { median } from "../store/report.ts";
import { runBenchmark } from "../support/benchmark.ts";
import { printTable, ratioWithSpread } from "../support/markdown.ts";
import { namesOption, numberOption, numbersOption } from "../support/options.ts";
import { awaitIdle, cpuUsDuring } from "../support/processes.ts";
import { type SecureCluster, startSecureEtcd, startSecureKvraft } from "../support/secure-stores.ts";

const load = await goProgram("load");

function commandFor({ urls, ca, user, password }: SecureCluster, flags: object): string[] {
  const all = { endpoints: urls, cacert: ca, user, password, ...flags };
  return [load, ...Object.entries(all).map(([name, value]) => `-${name}=${value}`)];
}

/** The servers' CPU time counts from the first request until they rest. */
async function measure(store: SecureCluster, workload: string, callers: number, seconds: number) {
  const command = commandFor(store, { workload, callers, duration: `${seconds}s` });
  const child = track(Bun.spawn(command, { stdout: "pipe", stderr: "inherit" }));
  const reader = child.stdout.getReader();
  let output = "";
  const read = async () => {
    const { value } = await reader.read();
    output += Buffer.from(value ?? []);
    return value !== undefined;
  };
  await read();
  const cpuUs = await cpuUsDuring(store.pids, async () => {
    while (await read());
    await awaitIdle(store.pids, 100, 5_000);
  });
  if ((await child.exited) !== 0)
    throw new Error(`The workload ${workload} has failed on ${store.user === "root" ? "etcd" : "kvraft"}`);
  const [rate, count] = output.split("\n")[1].split(" ").map(Number);
  return { rate, micros: cpuUs / count };
}

await runBenchmark(async () => {
  const [etcd, kvraft] = [await startSecureEtcd(), startSecureKvraft(binary)];
  const sides = [etcd, { ...kvraft, urls: kvraft.mainUrls }, kvraft];
  const rows = [];
  for (const workload of namesOption("ONLY", ["put", "get", "txn", "list", "watch", "mutex", "login"])) {
    console.error(`Measuring ${workload}`);
    for (const store of [etcd, kvraft]) await outputOf(commandFor(store, { workload, prepare: true }));
    for (const callers of numbersOption("CLIENTS", [1, 64])) {
      for (const store of sides) await measure(store, workload, callers, numberOption("WARM_UP", 1));
      const rounds = sides.map(() => []);
      for (let round = 0; round < numberOption("ROUNDS", 3); round++)
        for (const [at, store] of sides.entries())
          rounds[at].push(await measure(store, workload, callers, numberOption("SECONDS", 2)));
      const [ofEtcd, ofMain, ofSeparate] = rounds.map((all) => all.map(({ micros }) => micros));
      const [etcdRates, mainRates] = rounds.map((all) => all.map(({ rate }) => rate));
      rows.push([
        workload,
        callers,
        median(ofEtcd),
        median(ofMain),
        ratioWithSpread(ofEtcd, ofMain),
        ratioWithSpread(mainRates, etcdRates),
        ratioWithSpread(ofMain, ofSeparate),
      ]);
    }
  }
  const ratios = [
    "etcd's CPU / kvraft's",
    "kvraft's rate / etcd's",
    "CPU on the main port / on the etcd port",
  ];
  printTable(["", "callers", "etcd, CPU µs", "kvraft's main port, CPU µs", ...ratios], rows);
});

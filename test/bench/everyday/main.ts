/**
 * @benchmark Idle servers, light load and single commands on secure clusters, compared with etcd (needs Go): ROUNDS=3,
 * ONLY=idle, RUNTIME=node (of the clients), OTHER=another binary of kvraft
 */
import { goProgram } from "../../e2e/outside/programs.ts";
import { binary } from "../../support/processes/binary.ts";
import { runBenchmark } from "../support/benchmark.ts";
import { printTable, ratioWithSpread, withSpread } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";
import { cpuUsDuring } from "../support/processes.ts";
import { logInAtGateway, startSecureEtcd } from "../support/secure-stores.ts";
import { outputOf, startClient, startKvraft } from "./stores.ts";

const workloads = ["idle", "trickle", "get-1", "put-1", "get-64", "put-64", "command"];
const commandCount = 60;

/** Its clients get the shortest path: they know only the leader. */
async function startEtcd() {
  const [program, cluster] = [await goProgram("etcdctl"), await startSecureEtcd()];
  const { urls, pids, ca, user, password } = cluster;
  // Node.js refuses an IP address as the name of a TLS server.
  const leader = urls[(await logInAtGateway(cluster)).leader].replace("127.0.0.1", "localhost");
  const variables = { ETCDCTL_ENDPOINTS: leader, ETCDCTL_CACERT: ca, ETCDCTL_USER: `${user}:${password}` };
  return { name: "etcd", pids, program, variables, ...startClient("etcd", JSON.stringify(variables)) };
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
    startKvraft("kvraft", binary, true),
    await startEtcd(),
    ...(OTHER ? [startKvraft("other", OTHER, true)] : []),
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

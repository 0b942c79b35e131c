/**
 * The Python client runs against three secure members of kvraft, and etcd-sdk-python against three of etcd. Each client is
 * given the address of its leader. Scans and watches come first, because etcd's replay would also read all later puts.
 *
 * @benchmark the Python client, interleaved with etcd-sdk-python on etcd (needs Go and Python):
 * ONLY=scan-1,watch-1,get-1,get-64,put-1,put-64,get-1m-1,put-1m-1, ROUNDS=3, SECONDS=2, BYTES=256 (of a value)
 */
import { binary } from "../support/processes/binary.ts";
import { startAnswering } from "./everyday/stores.ts";
import { median } from "./store/report.ts";
import { runBenchmark } from "./support/benchmark.ts";
import { printTable, ratioWithSpread } from "./support/markdown.ts";
import { namesOption, numberOption } from "./support/options.ts";
import { logInAtGateway, startSecureEtcd, startSecureKvraft } from "./support/secure-stores.ts";

const workloads = ["scan-1", "watch-1", "get-1", "get-64", "put-1", "put-64", "get-1m-1", "put-1m-1"];
const command = [
  "env",
  "PYTHONPATH=python/src",
  "node_modules/.python/bin/python",
  "python/tests/bench_load.py",
];

await runBenchmark(async () => {
  const etcd = await startSecureEtcd();
  const { hostname: host, port } = new URL(etcd.urls[(await logInAtGateway(etcd)).leader]);
  const kvraft = startSecureKvraft(binary);
  const leader = new URL(kvraft.mainUrls[(await logInAtGateway(kvraft)).leader]).host;
  const settings = {
    etcd: { host, port, ca_cert: etcd.ca, user: etcd.user, password: etcd.password },
    kvraft: { url: kvraft.url.replace(/@[^?]+/, `@${leader}`) },
  };
  const clients = Object.entries(settings).map(([kind, each]) =>
    startAnswering(kind, [...command, kind, JSON.stringify(each)]),
  );
  const rows = [];
  for (const name of namesOption("ONLY", workloads)) {
    console.error(`Measuring ${name}`);
    const measure = async ({ ask }, seconds) =>
      (await ask(`${name.replace(/-(\d+)$/, " $1")} ${seconds}`)).split(" ").map(Number);
    for (const client of clients) await measure(client, 1);
    const rounds = clients.map(() => []);
    for (let round = 0; round < numberOption("ROUNDS", 3); round++)
      for (const [at, client] of clients.entries())
        rounds[at].push(await measure(client, numberOption("SECONDS", 2)));
    const [rates, micros] = [0, 1].map((column) => rounds.map((all) => all.map((each) => each[column])));
    rows.push([
      ...[name, median(rates[1]), ratioWithSpread(rates[1], rates[0])],
      ...[median(micros[1]), ratioWithSpread(micros[0], micros[1])],
    ]);
  }
  printTable(["", "kvraft's rate", "/ etcd's", "CPU µs of kvraft's client", "etcd's client / that"], rows);
});

/**
 * Two real API servers, one on three members of etcd and one on three of kvraft, get the load of a Kubernetes cluster in
 * turns. Requests leave at a fixed rate, and a latency counts from the time at which its request was due.
 *
 * @benchmark Node leases, pods and lists through kube-apiserver, interleaved with etcd (needs Go, micromamba):
 * NODES=5000, ROUNDS=5, SECONDS=20, WARM_UP=30
 */

import { loadavg } from "node:os";
import { Kubernetes } from "../../e2e/outside/kubernetes.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { startEtcdCluster } from "../etcd/cluster.ts";
import { printFigures, printTable, rounded } from "../support/markdown.ts";
import { numberOption } from "../support/options.ts";
import { awaitIdle, totalCpuMs } from "../support/processes.ts";
import { KubernetesLoad } from "./load.ts";

const nodes = numberOption("NODES", 5000);
const [rounds, seconds] = [numberOption("ROUNDS", 5), numberOption("SECONDS", 20)];
const warmUpSeconds = numberOption("WARM_UP", 30);

const percentile = (numbers, share) => numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length * share)];

async function prepare(name, { urls, pids }) {
  console.error(`Preparing ${name}`);
  const kube = await Kubernetes.make();
  // No controller makes the service account that pods would need.
  const apiServer = await kube.startApiServer(urls, undefined, "--disable-admission-plugins=ServiceAccount");
  const load = new KubernetesLoad(kube, nodes);
  await load.prepare();
  await load.run(warmUpSeconds);
  return { name, pids, apiPids: [apiServer.child.pid], load, results: [] };
}

async function measure({ pids, apiPids, load }) {
  const [storeMs, apiMs, beganMs] = [totalCpuMs(pids), totalCpuMs(apiPids), performance.now()];
  const { writesMs, pagesMs } = await load.run(seconds);
  return {
    "writes/s": (1000 * writesMs.length) / (performance.now() - beganMs),
    "servers, µs per write": (1000 * (totalCpuMs(pids) - storeMs)) / writesMs.length,
    "API server, µs per write": (1000 * (totalCpuMs(apiPids) - apiMs)) / writesMs.length,
    "p50, ms": percentile(writesMs, 0.5),
    "p99, ms": percentile([...writesMs, ...pagesMs], 0.99),
    "page, ms": percentile(pagesMs, 0.5),
    "load of the machine": loadavg()[0],
  };
}

try {
  const etcd = await prepare("etcd", await startEtcdCluster());
  const cluster = await Cluster.start({ etcd: {}, history: { automatic: false } });
  const ours = await prepare("kvraft", {
    urls: cluster.etcdUrls,
    pids: cluster.servers.map(({ pid }) => pid),
  });
  for (let round = 0; round < rounds; round++)
    for (const side of round % 2 === 0 ? [etcd, ours] : [ours, etcd]) {
      await awaitIdle([...etcd.pids, ...ours.pids], 300, 2000);
      side.results.push(await measure(side));
      console.error(side.name, Object.values(side.results[round]).map(rounded).join("  "));
    }
  const heads = Object.keys(ours.results[0]);
  const median = (results, of) => percentile(results.map(of), 0.5);
  const rowOf = ({ name, results }) => [name, ...heads.map((head) => median(results, (each) => each[head]))];
  printTable([`${nodes} nodes, ${rounds} rounds`, ...heads], [ours, etcd].map(rowOf));
  const ratio = (head) => median(ours.results, (each, round) => each[head] / etcd.results[round][head]);
  printFigures([
    ["CPU time / etcd's", ratio("servers, µs per write")],
    ["p99 / etcd's", ratio("p99, ms")],
  ]);
} finally {
  await cleanUp();
}
process.exit();

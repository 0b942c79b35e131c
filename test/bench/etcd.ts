/** etcd's Go client puts the same load on three members of etcd and on three of kvraft, in turns. Both sync their logs. */

import { join } from "node:path";
import { Cluster } from "../e2e/cluster.ts";
import { background, goProgram, outputOf } from "../e2e/outside/programs.ts";
import { freePorts } from "../e2e/ports.ts";
import { cleanUp, temporaryFolder } from "../e2e/processes.ts";
import { until } from "../e2e/wait.ts";
import { printTable } from "./markdown.ts";
import { numberOption, numbersOption } from "./options.ts";
import { totalCpuMs } from "./processes.ts";

const [rounds, seconds] = [numberOption("ROUNDS", 5), numberOption("SECONDS", 3)];
const load = await goProgram("load");

async function startEtcdCluster() {
  const program = await goProgram("etcd");
  const all = freePorts(6).map((port) => `http://127.0.0.1:${port}`);
  const [urls, peerUrls] = [all.slice(0, 3), all.slice(3)];
  const members = urls.map((url, at) =>
    background([
      program,
      `--name=${at}`,
      `--data-dir=${join(temporaryFolder(), "etcd")}`,
      `--listen-client-urls=${url}`,
      `--advertise-client-urls=${url}`,
      `--listen-peer-urls=${peerUrls[at]}`,
      `--initial-advertise-peer-urls=${peerUrls[at]}`,
      `--initial-cluster=${peerUrls.map((peer, index) => `${index}=${peer}`)}`,
    ]),
  );
  const isHealthy = async () => (await fetch(`${urls[0]}/health`).catch(() => undefined))?.ok === true;
  await until("etcd is healthy", isHealthy, 60_000, members[0].log);
  return { urls, pids: members.map(({ child }) => child.pid) };
}

async function measure({ urls, pids }, operation, callers, forSeconds = seconds) {
  const beforeMs = totalCpuMs(pids);
  const flags = [`-operation=${operation}`, `-callers=${callers}`, `-duration=${forSeconds}s`];
  const [rate, count] = (await outputOf([load, `-endpoints=${urls}`, ...flags])).split(" ").map(Number);
  return { rate, micros: (1000 * (totalCpuMs(pids) - beforeMs)) / count };
}

const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];

try {
  await using cluster = await Cluster.start({ etcd: {} });
  const ours = { urls: cluster.etcdUrls, pids: cluster.servers.map(({ pid }) => pid) };
  const theirs = await startEtcdCluster();
  const rows = [];
  for (const callers of numbersOption("CLIENTS", [64]))
    for (const operation of ["put", "get"]) {
      const pairs = [];
      for (const side of [ours, theirs]) await measure(side, operation, callers, numberOption("WARM_UP", 10));
      for (let round = 0; round < rounds; round++)
        pairs.push([await measure(ours, operation, callers), await measure(theirs, operation, callers)]);
      const figure = (of) => median(pairs.map(of));
      const both = (field) => [0, 1].map((side) => figure((pair) => pair[side][field]));
      rows.push([
        operation,
        callers,
        ...both("rate"),
        figure(([a, b]) => a.rate / b.rate),
        ...both("micros"),
      ]);
    }
  printTable(["", "callers", "kvraft per s", "etcd per s", "ratio", "kvraft µs", "etcd µs"], rows);
} finally {
  await cleanUp();
}

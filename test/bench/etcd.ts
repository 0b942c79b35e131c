/**
 * Three members of etcd and three of kvraft get the same workloads, in turns. Both sync their logs. etcd's Go client runs
 * against both, and kvraft's own client against kvraft. Each load has one shared client.
 */

import { Cluster } from "../e2e/cluster.ts";
import { goProgram, outputOf } from "../e2e/outside/programs.ts";
import { cleanUp, track } from "../e2e/processes.ts";
import { startEtcdCluster } from "./etcd-cluster.ts";
import { printTable } from "./markdown.ts";
import { namesOption, numberOption } from "./options.ts";
import { awaitIdle, totalCpuMs } from "./processes.ts";
import { workloads } from "./workloads.ts";

const [rounds, seconds] = [numberOption("ROUNDS", 5), numberOption("SECONDS", 3)];
const load = await goProgram("load");

async function measureGo({ urls, pids }, name, callers, forSeconds) {
  const flags = [`-workload=${name}`, `-callers=${callers}`, `-duration=${forSeconds}s`];
  const child = track(
    Bun.spawn([load, `-endpoints=${urls}`, ...flags], { stdout: "pipe", stderr: "inherit" }),
  );
  let [output, beforeMs] = ["", undefined];
  for await (const chunk of child.stdout) {
    beforeMs ??= totalCpuMs(pids);
    output += Buffer.from(chunk);
  }
  if ((await child.exited) !== 0) throw new Error(`The workload ${name} has failed`);
  const [rate, count] = output.split("\n")[1].split(" ").map(Number);
  return { rate, micros: (1000 * (totalCpuMs(pids) - beforeMs)) / count };
}

async function measureNative({ cluster, pids }, name, callers, forSeconds) {
  await using client = cluster.client({ timeoutMs: 60_000 });
  const request = await workloads[name].begin(client, callers);
  const [beforeMs, beganMs] = [totalCpuMs(pids), performance.now()];
  let count = 0;
  const repeat = async (_, caller) => {
    for (; performance.now() - beganMs < 1000 * forSeconds; count++) await request(caller);
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  return {
    rate: (1000 * count) / (performance.now() - beganMs),
    micros: (1000 * (totalCpuMs(pids) - beforeMs)) / count,
  };
}

const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];

async function compare(name) {
  await using cluster = await Cluster.start({ etcd: {} });
  const ours = { cluster, urls: cluster.etcdUrls, pids: cluster.servers.map(({ pid }) => pid) };
  const theirs = await startEtcdCluster();
  const callers = numberOption("CLIENTS", workloads[name].callers);
  for (const { urls } of [theirs, ours])
    await outputOf([load, `-endpoints=${urls}`, `-workload=${name}`, "-prepare"]);
  const sides = [
    (forSeconds) => measureGo(theirs, name, callers, forSeconds),
    (forSeconds) => measureNative(ours, name, callers, forSeconds),
    (forSeconds) => measureGo(ours, name, callers, forSeconds),
  ];
  for (const measure of sides) await measure(numberOption("WARM_UP", 10));
  const results = [];
  for (let round = 0; round < rounds; round++) {
    results.push([]);
    for (const measure of sides) {
      await awaitIdle([...ours.pids, ...theirs.pids], 300, 5000);
      results[round].push(await measure(seconds));
    }
  }
  const figure = (of) => median(results.map(of));
  const ratios = (side) => [
    figure((all) => all[side].micros),
    figure((all) => all[0].micros / all[side].micros),
    figure((all) => all[side].rate / all[0].rate),
  ];
  return [
    name,
    callers,
    figure(([etcd]) => etcd.rate),
    figure(([etcd]) => etcd.micros),
    ...ratios(1),
    ...ratios(2),
  ];
}

const rows = [];
for (const name of namesOption("ONLY", Object.keys(workloads))) {
  console.error(`Measuring ${name}`);
  try {
    rows.push(await compare(name));
  } finally {
    await cleanUp();
  }
}
const ofSide = (side) => [`${side} µs`, "etcd's µs / these", "rate / etcd's"];
printTable(["", "callers", "etcd per s", "etcd µs", ...ofSide("native"), ...ofSide("etcd port")], rows);
process.exit();

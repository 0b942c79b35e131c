/**
 * @benchmark Bytes written, CPU time and p99 under steady overwrites, interleaved with etcd (needs Go and root):
 * ONLY=steady-2k,hot, OTHERS=binary, STORES=etcd,kvraft, SIZE=1, ROUNDS=3, NODES=3
 */
import { $ } from "bun";
import { binary } from "../../support/processes/binary.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { startEtcdCluster } from "../etcd/cluster.ts";
import { runByGo } from "../shapes/compare.ts";
import { median } from "../store/report.ts";
import { printTable, rounded, withSpread } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";
import { mountOwnDisk } from "../support/own-disk.ts";
import { awaitIdle, totalCpuMs, totalDirtiedBytes } from "../support/processes.ts";
import { steadyWorkloads } from "./workloads.ts";

const [rounds, nodes] = [numberOption("ROUNDS", 3), numberOption("NODES", 3)];
// A timeout is a result, and must not end the run.
process.env.PATIENT = "1";
const commands = { etcd: undefined, kvraft: [binary, "etcd"] };
const others = process.env.OTHERS?.split(",") ?? [];
for (const other of others) commands[other] = [other, "etcd"];

const metricsOf = (urls) => Promise.all(urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));

/** Returns the MB that the members have written for each purpose, by their own metrics. */
async function accountOf(urls) {
  const account = {};
  for (const text of await metricsOf(urls)) {
    for (const [, work, bytes] of text.matchAll(/^kvraft_\w+_written_bytes_total\{work="(\w+)"\} (\d+)/gm))
      account[work] = (account[work] ?? 0) + bytes / 1e6;
  }
  return account;
}

async function countsOf({ urls, pids, disk }) {
  // On a busy machine, the store's thread gets so little CPU time that a member looks idle in the middle of its work.
  const isWorking = (text) => /^kvraft_store_(merge_debt_bytes [1-9]|memtables [2-9])/m.test(text);
  do await awaitIdle(pids, 400, 120_000);
  while ((await metricsOf(urls)).some(isWorking));
  return {
    cpu: totalCpuMs(pids) / 1000,
    written: (await disk.writtenBytes()) / 1e6,
    dirtied: totalDirtiedBytes(pids) / 1e6,
    account: await accountOf(urls),
  };
}

/** What a member writes after its round, while the others have their turns, counts for its next round. */
async function measure(side, { before, run }) {
  if (before !== undefined) await runByGo(side.urls, before);
  const first = (before === undefined ? side.counts : undefined) ?? (await countsOf(side));
  const [cpuMs, beganMs] = [totalCpuMs(side.pids), performance.now()];
  const output = await runByGo(side.urls, run);
  const wall = (performance.now() - beganMs) / 1000;
  const last = await countsOf(side);
  side.counts = last;
  return {
    wall,
    cpu: last.cpu - cpuMs / 1000,
    written: last.written - first.written,
    dirtied: last.dirtied - first.dirtied,
    account: Object.entries(last.account).map(([work, size]) => [work, size - first.account[work]]),
    latencies: output.match(/^\d.*/gm)?.map(Number) ?? [],
    timeouts: output.match(/^repeated/gm)?.length ?? 0,
    space: Number.parseInt(await $`du -sm ${side.disk.path}`.nothrow().text(), 10),
  };
}

function rowOf(title, { results, counts, emptyMb }, peer, writes) {
  const mean = (all, figure) => all.reduce((sum, result) => sum + result[figure], 0) / rounds;
  const ratio = (figure) =>
    peer === undefined || peer === results
      ? Number.NaN
      : `${withSpread(results.map((result, at) => peer[at][figure] / result[figure]))}; ` +
        rounded(mean(peer, figure) / mean(results, figure));
  const latencies = results.flatMap((result) => result.latencies).sort((a, b) => a - b);
  const account = {};
  for (const [work, size] of results.flatMap((result) => result.account))
    account[work] = (account[work] ?? 0) + size / rounds;
  return [
    title,
    writes / median(results.map(({ wall }) => wall)),
    latencies[Math.floor(0.99 * latencies.length)] ?? Number.NaN,
    rounds * mean(results, "timeouts"),
    ...["wall", "cpu", "written", "dirtied"].map((figure) => mean(results, figure)),
    counts.written - emptyMb,
    Math.max(...results.map(({ space }) => space)),
    ...["cpu", "written", "dirtied"].map(ratio),
    Object.entries(account)
      .map(([work, size]) => `${work} ${Math.round(size)}`)
      .join(", "),
  ];
}

async function compare(name) {
  const workload = steadyWorkloads[name](numberOption("SIZE", 1));
  const sides = [];
  for (const title of namesOption("STORES", Object.keys(commands))) {
    const disk = await mountOwnDisk();
    const side = {
      title,
      disk,
      results: [],
      emptyMb: (await disk.writtenBytes()) / 1e6,
      ...(await startEtcdCluster(nodes, commands[title], 0, disk.path)),
    };
    await runByGo(side.urls, workload.once ?? []);
    side.counts = await countsOf(side);
    sides.push(side);
  }
  for (let round = 0; round < rounds; round++)
    for (const side of sides) side.results.push(await measure(side, workload));
  const peer = sides.find(({ title }) => title === "etcd")?.results;
  const writes = workload.run.reduce((sum, step) => sum + (step.bytes === undefined ? 0 : step.count), 0);
  return sides.map((side) => rowOf(`${name}: ${side.title}`, side, peer, writes || Number.NaN));
}

const figures = [
  "writes/s",
  "p99 ms",
  "timeouts",
  "wall s",
  "CPU s",
  "written MB",
  "dirtied MB",
  "all MB, with the first load",
  "space MiB",
];
const ratios = ["etcd's CPU / this (median; all rounds)", "written", "dirtied"];
for (const name of namesOption("ONLY", Object.keys(steadyWorkloads)))
  try {
    printTable(["", ...figures, ...ratios, "MB by the metrics"], await compare(name));
  } finally {
    await cleanUp();
  }
process.exit();

/**
 * Three members of etcd and three of kvraft get the same workloads, in turns. Both sync their logs. etcd's Go client runs
 * against both, and kvraft's own client against kvraft. Each load has one shared client. A measurement ends
 * when the watch has every event and the servers rest.
 *
 * @benchmark Typical workloads by both clients, interleaved with etcd (needs Go):
 * ONLY=page,queue,lock,compare,paced,overwrite,keep-alive,renew,mixed,put,get, THROUGH=port,library, OTHERS=binary,
 * ROUNDS=5, SECONDS=3, WARM_UP=3, CLIENTS=64. ONLY=shapes runs the hardest workloads of test/bench/shapes/shapes.ts:
 * AGED=1 (with history between their keys), SIZE=10 (ten times as large), BUSY=1 (with busy cores and a busy disk)
 */

import { goProgram, outputOf } from "../../e2e/outside/programs.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { compareShape, shapeColumns } from "../shapes/compare.ts";
import { shapes } from "../shapes/shapes.ts";
import { median } from "../store/report.ts";
import { printTable, withSpread } from "../support/markdown.ts";
import { namesOption, numberOption } from "../support/options.ts";
import { awaitIdle, diskWrittenBytes, totalCpuMs, totalMegabytes } from "../support/processes.ts";
import { startEtcdCluster } from "./cluster.ts";
import { workloads } from "./workloads.ts";

const [rounds, seconds] = [numberOption("ROUNDS", 5), numberOption("SECONDS", 3)];
const load = await goProgram("load");

/** Returns a function that waits until the servers rest, and gives their cost for each request. */
function beginCounting(pids, quietMs = 300) {
  const [beforeMs, beforeBytes] = [totalCpuMs(pids), diskWrittenBytes()];
  return async (rate, count) => {
    const megabytes = totalMegabytes(pids);
    await awaitIdle(pids, quietMs, 60_000);
    const kilobytes = (diskWrittenBytes() - beforeBytes) / 1000 / count;
    return { rate, megabytes, kilobytes, micros: (1000 * (totalCpuMs(pids) - beforeMs)) / count };
  };
}

async function leaderOf(urls) {
  for (const url of urls) {
    const { header, leader } = await (
      await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" })
    ).json();
    if (header.member_id === leader) return url;
  }
}

async function measureGo(
  { urls, pids },
  { name, callers, seconds, rate = Infinity, count = 0, connections = 1, isAtLeader, quietMs },
) {
  const endpoints = isAtLeader ? await leaderOf(urls) : urls;
  const flags = Object.entries({
    endpoints,
    workload: name,
    callers,
    duration: `${seconds}s`,
    rate,
    count,
    connections,
  });
  const command = [load, ...flags.map(([flag, value]) => `-${flag}=${value}`)];
  const child = track(Bun.spawn(command, { stdout: "pipe", stderr: "inherit" }));
  let [output, endCounting] = ["", undefined];
  for await (const chunk of child.stdout) {
    endCounting ??= beginCounting(pids, quietMs);
    output += Buffer.from(chunk);
  }
  if ((await child.exited) !== 0) throw new Error(`The workload ${name} has failed`);
  return endCounting(...output.split("\n")[1].split(" ").map(Number));
}

async function measureNative(
  { cluster, pids },
  { begin, callers, seconds, rate = Infinity, count, quietMs },
) {
  await using client = cluster.client({ timeoutMs: 60_000 });
  const request = await begin(client, callers);
  const [endCounting, beganMs] = [beginCounting(pids, quietMs), performance.now()];
  const passedMs = () => performance.now() - beganMs;
  let begun = 0;
  const repeat = async (_, caller) => {
    while (count ? begun < count : passedMs() < 1000 * seconds) {
      const earlyMs = (1000 * ++begun) / rate - passedMs();
      if (earlyMs > 0) await Bun.sleep(earlyMs);
      await request(caller);
    }
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  await request.end?.();
  if (count) await client.compact(request.firstRevision);
  return await endCounting((1000 * begun) / passedMs(), begun);
}

async function startKvraft(binary) {
  const cluster = new Cluster({ etcd: {}, timings: {} });
  for (const server of cluster.servers) {
    server.binary = binary ?? server.binary;
    server.start();
  }
  await cluster.awaitLeader();
  return { cluster, urls: cluster.etcdUrls, pids: cluster.servers.map(({ pid }) => pid) };
}

const measures = { port: measureGo, library: measureNative };

async function compare(name) {
  const workload = {
    seconds,
    ...workloads[name],
    name,
    callers: numberOption("CLIENTS", workloads[name].callers),
  };
  const sides = [{ title: "etcd", store: await startEtcdCluster(), measure: measureGo }];
  // Each side has its own servers, so that none pays for the merges of another.
  for (const binary of [undefined, ...(process.env.OTHERS?.split(",") ?? [])])
    for (const way of workload.begin ? namesOption("THROUGH", Object.keys(measures)) : ["port"])
      sides.push({
        title: `${binary ?? "kvraft"}, ${way}`,
        store: await startKvraft(binary),
        measure: measures[way],
      });
  for (const { store, measure } of sides) {
    await outputOf([load, `-endpoints=${store.urls}`, `-workload=${name}`, "-prepare"]);
    await measure(store, { ...workload, count: 0, seconds: numberOption("WARM_UP", 3) });
  }
  const results = sides.map(() => []);
  for (let round = 0; round < rounds; round++)
    for (const [at, { store, measure }] of sides.entries()) results[at].push(await measure(store, workload));
  const [etcd] = results;
  const sum = (own, figure) => own.reduce((total, each) => total + each[figure], 0);
  return results.map((own, at) => [
    `${name}: ${sides[at].title}`,
    median(own.map(({ rate }) => rate)),
    median(own.map(({ micros }) => micros)),
    withSpread(own.map(({ micros }, round) => etcd[round].micros / micros)),
    sum(etcd, "micros") / sum(own, "micros"),
    withSpread(own.map(({ rate }, round) => rate / etcd[round].rate)),
    sum(own, "kilobytes") / rounds,
    median(own.map(({ megabytes }) => megabytes)),
  ]);
}

async function report(names, columns, rowsOf) {
  const rows = [];
  for (const name of names) {
    console.error(`Measuring ${name}`);
    try {
      rows.push(...(await rowsOf(name)));
    } finally {
      await cleanUp();
    }
  }
  if (rows.length > 0) printTable(columns, rows);
}

const wanted = namesOption("ONLY", [...Object.keys(workloads), "shapes", ...Object.keys(shapes)]);
await report(
  wanted.filter((name) => name in workloads),
  ["", "per s", "CPU µs", "etcd's CPU / this", "of all rounds", "rate / etcd's", "written kB", "memory MB"],
  compare,
);
await report(
  Object.keys(shapes).filter((name) => wanted.includes(name) || wanted.includes("shapes")),
  shapeColumns,
  compareShape,
);
process.exit();

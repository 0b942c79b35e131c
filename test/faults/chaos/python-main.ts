/**
 * `make chaos-python` runs workers of the Python client on a secure cluster, through kills, pauses and partitions. Then it
 * plants a fault in the client for each check, and demands that the check fails. Options: FAULTS [100], SEED [random].
 */
import { Prng } from "../../../src/env/prng.ts";
import { makeSecureFiles } from "../../e2e/cluster-security.ts";
import { startProxied } from "../../e2e/proxied-cluster.ts";
import { cleanEnvironment } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, track } from "../../support/processes/processes.ts";
import { FaultStatistics } from "./fault-statistics.ts";
import { FaultTrack } from "./fault-track.ts";
import { Links } from "./links.ts";
import { partitions } from "./network-faults.ts";
import { Nodes } from "./nodes.ts";
import { quickProcessFaults } from "./process-faults.ts";
import { sleep } from "./sleep.ts";

const python = process.argv[2];
const faultCount = Number(process.env["FAULTS"] ?? 100);
const seed = Number(process.env["SEED"] ?? Math.floor(Math.random() * 1_000_000_000));
const forms = ["sync", "aio", "sync", "aio"];
const checkOfPlanted = {
  "repeat-in-new-session": "doubled",
  "failure-taken-for-success": "lost",
  "early-expiry-not-reported": "two holders",
  "watch-resumes-at-present": "missed event",
};

/** The pause outlasts the lease of the worker's lock. */
const pauseOf = (workers) => ({
  name: "pause a worker",
  weight: 8,
  begin: async (_, prng) => {
    const worker = prng.pick(workers);
    worker.kill("SIGSTOP");
    return { target: "a worker", holdMs: prng.int(2_500, 4_000), heal: () => worker.kill("SIGCONT") };
  },
});

/**
 * On a slow machine, faults can follow each other faster than the cluster recovers, for longer than the workers' timeout of
 * two minutes. So no fault begins after 30 s without a write under the lock, until there is one or that timeout has passed.
 */
function holdWhileStalled(readGuarded: () => Promise<number>, over: AbortSignal): () => boolean {
  let [last, changedAtMs] = [0, performance.now()];
  void (async () => {
    for (; !over.aborted; await sleep(1_000, over)) {
      const value = await readGuarded().catch(() => last);
      if (value !== last) [last, changedAtMs] = [value, performance.now()];
    }
  })();
  return () => {
    const stalledMs = performance.now() - changedAtMs;
    return stalledMs > 30_000 && stalledMs < 120_000;
  };
}

/** Returns the names of the checks that fail. `outputs` has the lines of each worker. */
function failedChecks(outputs, counter, guarded) {
  const all = (kind, lines = outputs.flat()) => lines.filter((line) => line.kind === kind);
  const counts = (values) => values.every((value, at) => value === at + 1);
  const written = all("guarded").map(({ value }) => value);
  const fences = all("held")
    .toSorted((one, other) => one.at - other.at)
    .map(({ fence }) => fence);
  const failed = {
    doubled: counter > all("sum").length,
    lost: counter < all("sum").length || new Set(all("sum").map(({ value }) => value)).size < counter,
    "two holders": fences.some((fence, at) => fence < fences[at - 1]),
    "unfenced write": guarded !== written.length || !counts(written.toSorted((one, other) => one - other)),
    "missed event": outputs.some((lines) => {
      const values = all("event", lines).map(({ value }) => value);
      return values.length !== counter || !counts(values);
    }),
    "failed call": all("failure").length > 0,
  };
  return Object.keys(failed).filter((name) => failed[name]);
}

async function run(prng, faults, planted = []) {
  await using cluster = new Cluster({ nodes: 3, key: makeSecureFiles() });
  const proxies = await startProxied(cluster, prng.fork());
  const links = new Links();
  for (const place of cluster.ports.keys()) links.addNode(place, proxies);
  const url = (await cluster.cli(["user", "add", "app", "--url"])).stdout.trim();
  await cluster.cli(["user", "grant", "app", "admin"]);
  const env = cleanEnvironment({ KVRAFT_URL: url, PYTHONPATH: "python/src" });
  const workers = forms.map((form) => {
    const words = [form, `${prng.int(0, 1e9)}`, `${forms.length}`, ...planted];
    const command = [python, "python/tests/chaos_worker.py", ...words];
    return track(Bun.spawn(command, { env, stdin: "pipe", stdout: "pipe", stderr: "inherit" }));
  });
  const texts = Promise.all(workers.map(({ stdout }) => stdout.text()));
  const client = cluster.client({ timeoutMs: 60_000 });
  const read = async (key) => (await client.getJson(key)) ?? 0;
  const menu = [...quickProcessFaults, ...partitions, pauseOf(workers)];
  const [nodes, statistics, over] = [new Nodes(cluster), new FaultStatistics(menu), new AbortController()];
  await new FaultTrack({
    stage: { nodes, links, clientCount: 0 },
    menu,
    prng,
    nextMs: (_, holdMs) => holdMs + prng.int(300, 1_500),
    isHeld: holdWhileStalled(() => read("guarded"), over.signal),
    began: (fault, { target }) => {
      nodes.look();
      statistics.began(fault, true);
      if (planted.length === 0) console.log(`${statistics.beats}. ${fault.name}: ${target}`);
      if (statistics.beats === faults) over.abort();
    },
    met: (fault) => statistics.met(fault),
  }).run(over.signal);
  for (const { stdin } of workers) stdin.end();
  const outputs = (await texts).map((text) => Bun.JSONL.parse(text));
  const [counter, guarded] = [await read("counted/n"), await read("guarded")];
  await client.close();
  const lines = outputs.flat();
  for (const { kind, text } of lines) if (kind === "failure" && planted.length === 0) console.log(text);
  const holders = new Set(lines.map(({ fence }) => fence)).size - 1;
  const summary = `${counter} increments, ${holders} holders, ${guarded} fenced writes; ${statistics.describe()}`;
  return { failed: failedChecks(outputs, counter, guarded), summary };
}

/** A planted fault shows only after a suitable fault of the cluster, so short runs follow each other until it does. */
async function isFound(prng, planted, check) {
  for (let faults = 10; faults <= 100; faults += 10)
    if ((await run(prng.fork(), 10, [planted])).failed.includes(check)) {
      console.log(`The check "${check}" finds ${planted} within ${faults} faults`);
      return true;
    }
  console.log(`FAILED: the check "${check}" does not find ${planted}`);
  return false;
}

try {
  const prng = new Prng(seed);
  console.log(`SEED=${seed}`);
  const { failed, summary } = await run(prng.fork(), faultCount);
  console.log(`${summary}; ${failed.length === 0 ? "all is well" : `FAILED: ${failed.join(", ")}`}`);
  if (failed.length > 0) process.exitCode = 1;
  else
    for (const [planted, check] of Object.entries(checkOfPlanted))
      if (!(await isFound(prng, planted, check))) process.exitCode = 1;
} finally {
  await cleanUp();
}
process.exit();

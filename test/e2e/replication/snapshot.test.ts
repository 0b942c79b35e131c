import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { Prng } from "../../../src/env/prng.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { type Puts, putMany } from "../../support/put-many.ts";
import { until } from "../../support/wait.ts";
import { Workload } from "../../support/workload.ts";
import { expectEqualStates } from "../node-states.ts";
import { startProxied } from "../proxied-cluster.ts";
import type { FrameProxy } from "../proxy.ts";
import { smallLimits } from "../small-limits.ts";

// The others have dropped log entries that a node lacks. Goal: the node installs a snapshot instead, while clients write.

afterAll(cleanUp);

const fetchBegins = /Fetching the state after entry \d+/g;
const fetchEnds = /Installed the state after entry \d+/g;

/** A state of 1.2 MB, in which some keys have two versions. */
const smallState = { name: "tail", count: 1_500, keys: 1_200, valueBytes: 1_000 };
/** A state of 12 MB. Its transfer has many pieces. */
const largeState = { name: "large", count: 1_000, keys: 1_000, valueBytes: 12_000 };
/** With smaller files, the servers would spend most of the time on merges of the large state. */
const largeLimits = { ...smallLimits, memtableBytes: "2MiB", segmentBytes: "1MiB" };

test("a follower that was away for too long catches up with a snapshot under load", async () => {
  await using cluster = await Cluster.start({ limits: smallLimits });
  const leader = await cluster.awaitLeader();
  const away = (leader + 1) % 3;
  await cluster.stop(away);
  await putOverTheTail(cluster, smallState);
  const workload = new Workload([0, 1].map(() => cluster.client({ timeoutMs: 20_000 })));
  cluster.restart(away);
  await awaitFetched(cluster, away, 1);
  await workload.stop();
  await workload.check(cluster.client());
  expect(workload.unknownCount).toBe(0);
  const { bytes } = await expectEqualStates(cluster, [0, 1, 2]);
  expect(bytes).toBeGreaterThan(1_000_000);
  // Now the node is needed for the majority, and after a restart it continues from its own disk.
  await cluster.kill9(leader);
  const client = cluster.client({ timeoutMs: 20_000 });
  await client.put("after", "all");
  await cluster.kill9(away);
  cluster.restart(away);
  expect(await client.get("after")).toBe("all");
}, 300_000);

test("a server that lost its directory refuses to start as its old node, and joins as a new one", async () => {
  await using cluster = await Cluster.start({ limits: smallLimits });
  const lost = ((await cluster.awaitLeader()) + 1) % 3;
  const others = [0, 1, 2].filter((index) => index !== lost);
  await putOverTheTail(cluster, smallState);
  const workload = new Workload([0, 1].map(() => cluster.client({ timeoutMs: 20_000 })));
  await cluster.kill9(lost);
  workload.slowDown();
  rmSync(cluster.dataDir(lost), { recursive: true });
  cluster.restart(lost);
  expect(await cluster.servers[lost]!.ended()).toBe(2);
  const before = (await cluster.client().members()).members.map(({ nodeId }) => nodeId);
  rmSync(cluster.dataDir(lost), { recursive: true });
  cluster.join(lost, others[0]!);
  const learner = await until("the learner", async () => {
    const { members } = await cluster.client().members();
    return members.find(({ nodeId }) => !before.includes(nodeId))?.nodeId;
  });
  await workload.speedUp();
  const old = cluster.logOf(lost).match(/node ([0-9a-f]{16}) listens/)![1]!;
  const replaced = await cluster.cli(["--timeout", "15s", "member", "replace", `${old}=${learner}`]);
  expect(replaced, replaced.stderr).toMatchObject({ code: 0 });
  await awaitFetched(cluster, lost, 1);
  await workload.stop();
  await workload.check(cluster.client());
  expect(workload.unknownCount).toBe(0);
  await expectEqualStates(cluster, [0, 1, 2]);
  // After it has joined, the server also starts without the flag.
  await cluster.kill9(lost);
  cluster.restart(lost);
  await cluster.kill9(others[0]!);
  await cluster.client({ timeoutMs: 20_000 }).put("after", "all");
}, 300_000);

test("a transfer that kill -9 interrupts twice starts again, and completes", async () => {
  await using cluster = new Cluster({ limits: largeLimits });
  const proxies = await startProxied(cluster, new Prng(1));
  const away = ((await cluster.awaitLeader()) + 1) % 3;
  await cluster.stop(away);
  await putOverTheTail(cluster, largeState);
  const workload = new Workload([0, 1, 2, 3].map(() => cluster.client({ timeoutMs: 20_000 })));
  workload.slowDown();
  for (let fetches = 1; fetches <= 2; fetches++) {
    const frozen = freezeInTransfer(proxies.rows[away]!);
    await restartUntilFetch(cluster, away);
    const proxy = await frozen;
    await cluster.kill9(away);
    proxy.isFrozen = false;
    expect(countOf(cluster, away, fetchEnds)).toBe(0);
  }
  await restartUntilFetch(cluster, away);
  await workload.speedUp();
  await awaitFetched(cluster, away, 1);
  await workload.stop();
  await workload.check(cluster.client());
  expect(workload.unknownCount).toBe(0);
  const { bytes } = await expectEqualStates(cluster, [0, 1, 2]);
  expect(bytes).toBeGreaterThan(12_000_000);
}, 300_000);

test("when the source of a transfer freezes, the transfer starts again from the new leader", async () => {
  await using cluster = new Cluster({ limits: largeLimits, timings: steadyTimings });
  const proxies = await startProxied(cluster, new Prng(1));
  const away = ((await cluster.awaitLeader()) + 1) % 3;
  await cluster.stop(away);
  await putOverTheTail(cluster, largeState);
  const ids = (await cluster.status()).map(({ nodeId }) => nodeId);
  const frozen = freezeInTransfer(proxies.rows[away]!);
  cluster.restart(away);
  const toSource = await frozen;
  const source = proxies.rows[away]!.indexOf(toSource);
  const other = 3 - away - source;
  cluster.pause(source);
  await until(
    "a transfer from the new leader begins",
    () => countOf(cluster, away, fetchBegins) >= 2,
    undefined,
    () => cluster.logOf(away).slice(-1500),
  );
  // test/unit/replica/snapshot-fetch.test.ts limits the wait, in virtual time.
  expect(cluster.logOf(away)).toMatch(new RegExp(`Fetching the state after entry .* from ${ids[other]}`));
  await awaitFetched(cluster, away, 1);
  cluster.resume(source);
  toSource.isFrozen = false;
  await expectEqualStates(cluster, [0, 1, 2]);
});

/** Writes so much data that no log holds the entries from before. */
async function putOverTheTail(cluster: Cluster, puts: Puts): Promise<void> {
  const before = Math.max(...(await cluster.status()).map(({ lastIndex }) => lastIndex ?? 0));
  const clients = [0, 1].map(() => cluster.client({ timeoutMs: 20_000 }));
  await putMany(clients, puts);
  await until("logs without their front", async () =>
    (await cluster.status()).every(({ reachable, firstIndex }) => !reachable || firstIndex! > before + 1),
  );
}

/** Freezes the first of these proxies that has carried a sixth of the large state, so that the transfer cannot end. */
function freezeInTransfer(row: readonly (FrameProxy | undefined)[]): Promise<FrameProxy> {
  const proxies = row.filter((proxy) => proxy !== undefined);
  for (const proxy of proxies) {
    let bytes = 0;
    proxy.onFrame = ({ length }) => {
      bytes += length;
      if (bytes < 2_000_000) return;
      proxy.isFrozen = true;
      for (const each of proxies) each.onFrame = undefined;
    };
  }
  return until("a part of the state is transferred", () => proxies.find(({ isFrozen }) => isFrozen));
}

/** Starts a node, and waits until it begins a transfer. After an election, one process may begin several. */
async function restartUntilFetch(cluster: Cluster, place: number): Promise<void> {
  const before = countOf(cluster, place, fetchBegins);
  cluster.restart(place);
  await until("a transfer begins", () => countOf(cluster, place, fetchBegins) > before);
}

async function awaitFetched(cluster: Cluster, place: number, count: number): Promise<void> {
  await until(
    `node ${place} has fetched the state`,
    () => countOf(cluster, place, fetchEnds) >= count,
    20_000,
    () => cluster.logOf(place).slice(-1500),
  );
}

function countOf(cluster: Cluster, place: number, pattern: RegExp): number {
  return [...cluster.logOf(place).matchAll(pattern)].length;
}

import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { type Bytes, emptyBytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { featureLevelCommand } from "../../../src/wire/command.ts";
import { minClusterLevel } from "../../../src/wire/feature-level.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { Bench, ids, own, peer, put } from "./driver-bench.ts";

test("a refused command or change of the members schedules no turn, because it is tried again in each", () => {
  const bench = new Bench(3);
  bench.run(1);
  bench.events.length = 0;
  expect(bench.driver.changeConfiguration(emptyBytes)).toMatchObject({ ok: false });
  expect(bench.driver.propose(put("a"))).toMatchObject({ ok: false });
  bench.clock.run(0);
  expect(bench.events).toEqual([]);
});

test("a leader is not ready before it has applied its first entry, and has the lowest supported level", () => {
  const bench = new Bench(3);
  const commit = () => {
    bench.run(20);
    bench.acknowledge();
    bench.run(5);
    return [bench.driver.hasTakenOver, bench.driver.isReady];
  };
  bench.lead();
  bench.run(20);
  expect([bench.driver.hasTakenOver, bench.driver.isReady]).toEqual([false, false]);
  expect(commit()).toEqual([true, false]);
  bench.driver.propose(featureLevelCommand(minClusterLevel));
  expect(commit()).toEqual([true, true]);
});

test("each entry is applied once and in order, when it is committed and durable on this node", () => {
  const bench = new Bench(3);
  bench.lead();
  bench.run(5);
  bench.acknowledge();
  bench.run(5);
  expect(bench.driver.propose(put("a")).ok).toBe(true);
  expect(bench.driver.propose(put("b")).ok).toBe(true);
  bench.run(5, true);
  bench.acknowledge();
  bench.run(5, true);
  // One peer is no majority, and the disk of this node has not finished the write.
  expect(bench.take()).toEqual([]);
  bench.run(5);
  expect(bench.take()).toEqual(["applied 2 OK", "applied 3 OK"]);
  bench.run(50);
  expect(bench.take()).toEqual([]);
});

test("nothing is applied while a snapshot replaces the state, and waiting entries follow when that fails", () => {
  const bench = new Bench(1);
  bench.lead();
  bench.run(5);
  bench.take();
  const { index } = bench.driver.applied;
  expect(bench.driver.applier.beginInstall(index)).toBe(false);
  expect(bench.driver.applier.beginInstall(index + 100)).toBe(true);
  bench.driver.propose(put("a"));
  bench.run(50);
  expect(bench.driver.applied.index).toBe(index);
  bench.driver.applier.abandonInstall();
  bench.run(5);
  expect(bench.driver.applied.index).toBe(index + 1);
});

test("messages leave in the turn that begins the write, and heartbeats leave during the write", () => {
  const bench = new Bench(3);
  bench.lead();
  bench.run(5);
  bench.acknowledge();
  bench.run(5);
  bench.sent.length = 0;
  bench.driver.propose(put("a"));
  bench.run(1, true);
  expect(
    bench.sent.some((message) => message.kind === "append-entries" && message.entries.length === 1),
  ).toBe(true);
  bench.sent.length = 0;
  bench.run(120, true);
  const heartbeats = bench.sent.filter((message) => message.kind === "heartbeat" && message.to === peer);
  expect(heartbeats.length).toBeGreaterThanOrEqual(2);
  expect(bench.take()).toEqual([]);
});

/**
 * Returns a leader with a confirmed read. The peers have committed the entry of the read, and the leader's own write
 * hangs.
 */
function withUnreadableRead(): Bench {
  const bench = new Bench(3);
  bench.lead();
  bench.run(5);
  bench.acknowledge();
  bench.run(5);
  bench.driver.propose(put("a"));
  bench.run(2, true);
  for (const message of [...bench.sent]) bench.sent.push({ ...message, to: peer });
  bench.acknowledge();
  const third = ids[2]!;
  bench.driver.step({
    kind: "append-entries-reply",
    from: third,
    to: own,
    term: bench.raft.term,
    accepted: true,
    index: 2,
    hint: { index: 2, term: bench.raft.term },
  });
  expect(bench.raft.getState().commit).toBe(2);
  expect(bench.driver.readIndex(77)).toBe(true);
  for (let round = 0; round < 5; round++) {
    bench.run(20, true);
    bench.acknowledge();
  }
  expect(bench.take()).toEqual([]);
  return bench;
}

test("a read waits until its index is applied, and is answered after the result of that entry", () => {
  const bench = withUnreadableRead();
  bench.run(5);
  expect(bench.take()).toEqual(["applied 2 OK", "readable 77"]);
});

test("a confirmed read without an answer is dropped when the leadership is lost", () => {
  const bench = withUnreadableRead();
  const term = bench.raft.term + 1;
  bench.driver.step({ kind: "heartbeat", from: peer, to: own, term, commit: 0, context: 1 });
  bench.run(5, true);
  expect(bench.take()).toEqual(["lost"]);
  bench.run(20);
  expect(bench.take()).toEqual(["applied 2 OK"]);
});

test("reads that were confirmed in an earlier term are never answered", () => {
  const bench = new Bench(3);
  bench.lead();
  bench.run(5);
  bench.acknowledge();
  bench.run(5);
  expect(bench.driver.readIndex(5)).toBe(true);
  bench.run(2);
  const term = bench.raft.term + 1;
  bench.driver.step({ kind: "heartbeat", from: peer, to: own, term, commit: 1, context: 1 });
  bench.acknowledge();
  bench.run(100);
  expect(bench.take()).toEqual(["lost"]);
});

test("applying entries takes some milliseconds of a turn, and continues in the next turn", () => {
  const disk = new CrashDisk();
  const first = new Bench(1, disk, 64 << 20);
  first.run(700);
  for (let at = 0; at < 64; at++) first.driver.propose(put(`k${at}`, 64 * 1024));
  first.run(20);
  expect(first.raft.getState().commit).toBe(65);
  first.driver.stop();

  // The node starts again and has to apply all entries.
  const second = new Bench(1, disk.kill(), 64 << 20);
  second.clock.costMs = 1;
  second.run(1500);
  const applied = second.events.filter((event) => event.startsWith("applied"));
  expect(applied.length).toBe(64);
  let most = 0;
  let inTurn = 0;
  for (const event of second.events) {
    inTurn = event === "turn" ? 0 : inTurn + 1;
    most = Math.max(most, inTurn);
  }
  expect(most).toBeLessThanOrEqual(12);
});

test("a full memtable is sealed and flushed while entries are applied, and a restart continues from there", () => {
  const disk = new CrashDisk();
  const bench = new Bench(1, disk, 200_000);
  bench.run(700);
  bench.isWorkerHeld = true;
  for (let at = 0; at < 8; at++) bench.driver.propose(put(`k${at}`, 50_000));
  bench.run(20);
  // One or two memtables wait for the worker. Nothing in them is durable, but all entries were applied.
  expect(bench.store.isSealed).toBe(true);
  expect(bench.store.applied.index).toBe(0);
  expect(bench.driver.applied.index).toBe(9);
  bench.releaseWorker();
  for (let at = 8; at < 20; at++) bench.driver.propose(put(`k${at}`, 50_000));
  bench.run(50);
  bench.driver.propose(put("last"));
  bench.run(50);
  expect(bench.driver.applied.index).toBe(22);
  expect(bench.store.applied.index).toBeGreaterThan(10);
  expect(bench.store.isSealed).toBe(false);
  const again = new Bench(1, disk.crash("lost", new Prng(1)), 200_000);
  const { index } = again.store.applied;
  expect(index).toBe(bench.store.applied.index);
  again.run(1000);
  expect(again.driver.applied.index).toBeGreaterThanOrEqual(22);
  const applied = again.take();
  // Entries that the runs contain are not applied again.
  expect(applied[0]).toBe(`applied ${index + 1} OK`);
  expect(applied.at(-1)).toBe("applied 22 OK");
});

test("many sessions are saved in many turns, and a restart finds the state of the moment of sealing", () => {
  const disk = new CrashDisk();
  const bench = new Bench(1, disk, 4 << 20);
  bench.run(700);
  const store: { put(key: Bytes, value: Bytes, sequence: number): void } = bench.store;
  const storePut = store.put;
  let saved = 0;
  store.put = (key, value, sequence) => {
    if (key[0] === 0x73) saved++;
    storePut.call(bench.store, key, value, sequence);
  };
  const perTurn: number[] = [];
  bench.iterationEnded = () => perTurn.push(saved - perTurn.reduce((sum, count) => sum + count, 0));
  const open = (at: number) =>
    bench.driver.propose(put(`k${at % 10}`, 0, { name: `s${at}`, sequence: 1, acknowledged: 0, bornMs: at }));
  let at = 0;
  while (at < 10_000) {
    for (let count = 0; count < 500; count++) open(++at);
    bench.run(5);
  }
  expect(saved).toBe(0);
  bench.clock.costMs = 4;
  // More entries are committed while the driver begins to save the sessions.
  for (let count = 0; count < 2_000; count++) open(++at);
  bench.clock.run(1);
  bench.driver.applier.sealUpTo(bench.driver.applied.index);
  bench.disk.run();
  bench.run(20);
  expect(bench.store.applied.index).toBeGreaterThan(10_001);
  const turns = perTurn.filter((count) => count > 0);
  expect(saved).toBe(bench.store.applied.index - 1);
  expect(turns.length).toBeGreaterThan(4);
  expect(Math.max(...turns)).toBeLessThan(2_500);
  const again = new Bench(1, disk.crash("lost", new Prng(1)), 4 << 20);
  expect(again.machine.sessionCount).toBe(again.store.applied.index - 1);
  again.run(1_000);
  expect(again.driver.applied.index).toBe(bench.driver.applied.index + 1);
  expect(again.machine.sessionCount).toBe(bench.machine.sessionCount);
});

test("a disk error while the store is flushed stops the driver, and nothing is applied or answered afterwards", () => {
  const disk = new CrashDisk();
  const bench = new Bench(1, disk, 200_000);
  bench.run(700);
  disk.failure = (action, path) =>
    action === "create" && path.startsWith("store/") ? new KvraftError("NO_SPACE", "full") : undefined;
  for (let at = 0; at < 20; at++) bench.driver.propose(put(`k${at}`, 50_000));
  bench.run(50);
  expect(bench.failure).toMatchObject({ code: "NO_SPACE" });
  const count = bench.events.length;
  bench.driver.propose(put("late"));
  bench.run(500);
  expect(bench.events.length).toBe(count);
  expect(bench.store.applied.index).toBe(0);
});

test("a failed write stops the driver, and the entries that waited for it are never applied", () => {
  const bench = new Bench(1);
  bench.run(700);
  bench.take();
  bench.driver.propose(put("a"));
  bench.run(1, true);
  bench.disk.failOne(new KvraftError("IO_ERROR", "broken"));
  expect(bench.failure).toMatchObject({ code: "IO_ERROR", message: "broken" });
  bench.run(500);
  expect(bench.take()).toEqual([]);
});

test("a leader that paused for an election timeout reads the waiting messages before its next tick", () => {
  const bench = new Bench(3);
  bench.lead();
  bench.run(5);
  bench.acknowledge();
  bench.run(5);
  bench.take();
  bench.clock.costMs = 2000;
  bench.run(11);
  bench.clock.costMs = 0;
  bench.run(11);
  expect(bench.raft.isLeader).toBe(false);
  expect(bench.take()).toEqual(["lost"]);
});

/** Returns a leader with two followers that have all entries. `copy` reports that a follower has stored the last entry. */
function withTwoFollowers() {
  const bench = new Bench(3);
  const copy = (from) => {
    const { term, lastIndex: index } = bench.raft;
    const hint = { index, term };
    bench.driver.step({ kind: "append-entries-reply", from, to: own, term, accepted: true, index, hint });
    bench.clock.run(0);
  };
  /** Commits a put, and returns whether the leader has announced that at once. */
  const commit = () => {
    bench.driver.propose(put("a"));
    bench.clock.run(0);
    bench.disk.run();
    bench.sent.length = 0;
    ids.slice(1).forEach(copy);
    return bench.sent.some(({ kind, context }) => kind === "heartbeat" && context === 0);
  };
  bench.lead();
  bench.run(5);
  ids.slice(1).forEach(copy);
  return { bench, copy, commit };
}

test("of the three copies of an entry, only the one that commits it makes the leader run a turn", () => {
  const { bench, copy } = withTwoFollowers();
  bench.driver.propose(put("a"));
  bench.clock.run(0);
  bench.events.length = 0;
  bench.disk.run();
  bench.clock.run(0);
  expect(bench.events).toEqual([]);
  ids.slice(1).forEach(copy);
  expect(bench.events).toEqual(["applied 2 OK", "turn"]);
});

test("a pause between back-to-back writes costs one early announcement, and rare writes get them nearly always", () => {
  const { bench, commit } = withTwoFollowers();
  const announced = (count, pauseMs) =>
    Array.from({ length: count }, () => [commit(), bench.run(pauseMs)][0]).filter(Boolean).length;
  announced(50, 0);
  bench.run(3);
  expect(announced(50, 0)).toBe(1);
  expect(announced(200, 3)).toBeGreaterThanOrEqual(185);
});

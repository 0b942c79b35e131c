import { expect, test } from "bun:test";
import { SpaceReclaimer } from "../../../src/replica/space/space-reclaimer.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

/** Returns a reclaimer's parts: a store with discarded revisions on a tight disk, which has flushed up to entry 5 of 9. */
function reclaiming(staysFull: boolean) {
  const [clock, calls] = [new ManualClock(), []];
  const store = {
    applied: { index: 5 },
    historyFloor: 7,
    isCompacting: false,
    waitsForSpace: new Set(),
    state: { runs: { runs: [], fileBytes: 0 } },
    tolerateGarbage() {},
    beginDefragment: () => calls.push("defragment"),
  };
  const options = {
    clock,
    store,
    machine: { freedCount: 0, role: { role: "primary" } },
    persister: { written: { entries: 0 } },
    driver: { applied: { index: 9 }, applier: { sealUpTo: (index) => calls.push(`flush ${index}`) } },
    space: { isTight: true, freeBytes: 0 },
  };
  const quota = { bytesMax: 0, usedBytes: 0, staysFull };
  const reclaimer = new SpaceReclaimer(options, quota);
  const callsOf = (ticks: number, tickMs = 1_000) => {
    for (let tick = 0; tick < ticks; tick++) {
      reclaimer.tick();
      clock.run(tickMs);
    }
    return calls.splice(0);
  };
  return { ...options, quota, callsOf };
}

/** Like `reclaiming`, but a defragmentation of 20 s has just ended, and more revisions were discarded. */
function afterLongDefragmentation(staysFull: boolean) {
  const { store, callsOf } = reclaiming(staysFull);
  store.applied.index = 9;
  expect(callsOf(10)).toEqual(["flush 9", "defragment"]);
  store.isCompacting = true;
  expect(callsOf(20)).toEqual([]);
  store.isCompacting = false;
  store.historyFloor++;
  return { store, callsOf };
}

test("a defragmentation waits for a slow flush, without which it would free nothing, and runs once", () => {
  const { store, callsOf } = reclaiming(true);
  expect(callsOf(10)).toEqual(["flush 9"]);
  store.applied.index = 9;
  expect(callsOf(10)).toEqual(["defragment"]);
});

test("on a full disk, the next defragmentation begins without a pause", () => {
  expect(afterLongDefragmentation(true).callsOf(2)).toEqual(["flush 9", "defragment"]);
});

test("a full follower that holds up the leader's entries frees each compaction at once", () => {
  const { store, space, callsOf } = reclaiming(false);
  Object.assign(space, { isFull: true, holdsUpChanges: true });
  for (store.applied.index = 9; store.historyFloor < 10; store.historyFloor++)
    expect(callsOf(2, 50)).toEqual(["flush 9", "defragment"]);
});

test("on a tight disk, a pause delays the next defragmentation, but not the flush of a deletion", () => {
  const { store, callsOf } = afterLongDefragmentation(false);
  expect(callsOf(25)).toEqual(["flush 9"]);
  store.historyFloor++;
  expect(callsOf(25)).toEqual(["flush 9"]);
  expect(callsOf(25)).toEqual(["defragment"]);
});

test("what was discarded while a disk was full is freed, even if another member has ended the shortage", () => {
  const { store, quota, space, callsOf } = reclaiming(true);
  Object.assign(store, { applied: { index: 9 }, isCompacting: true });
  expect(callsOf(5)).toEqual([]);
  [store.isCompacting, quota.staysFull, space.isTight] = [false, false, false];
  expect(callsOf(5)).toEqual(["flush 9", "defragment"]);
  store.historyFloor++;
  expect(callsOf(100)).toEqual([]);
});

test("a full standby merges its runs although they have no garbage, and a full primary does not", () => {
  const { store, machine, callsOf } = reclaiming(true);
  Object.assign(store, { applied: { index: 9 }, historyFloor: 0 });
  store.state.runs.runs = Array(3).fill({ parts: [] });
  expect(callsOf(10)).toEqual([]);
  machine.role.role = "following";
  expect(callsOf(2)).toEqual(["flush 9", "defragment"]);
  store.state.runs.runs.pop();
  expect(callsOf(100)).toEqual([]);
});

test("the first compaction after a disk was briefly full is freed at once, and the next one is not", () => {
  const { store, quota, callsOf } = reclaiming(false);
  [store.applied.index, quota.isFull] = [9, true];
  expect(callsOf(1, 50)).toEqual([]);
  quota.isFull = false;
  expect(callsOf(1, 50)).toEqual([]);
  store.historyFloor++;
  expect(callsOf(2)).toEqual(["flush 9", "defragment"]);
  store.historyFloor++;
  expect(callsOf(1)).toEqual([]);
});

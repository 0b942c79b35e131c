import { expect, test } from "bun:test";
import { SpaceReclaimer } from "../../../src/replica/space-reclaimer.ts";
import { ManualClock } from "../rpc/memory-net.ts";

test("a full compaction waits for a slow flush, without which it would free nothing, and runs once", () => {
  const [clock, calls] = [new ManualClock(), []];
  const store = {
    applied: { index: 5 },
    historyFloor: 7,
    state: { runs: { runs: [], fileBytes: 0 } },
    tolerateGarbage() {},
    beginCompactRange: () => calls.push("compact"),
  };
  const options = {
    clock,
    store,
    machine: { freedCount: 0 },
    persister: { written: { entries: 0 } },
    driver: { applied: { index: 9 }, sealUpTo: (index) => calls.push(`flush ${index}`) },
    space: { isTight: true, freeBytes: 0 },
  };
  const reclaimer = new SpaceReclaimer(options, { bytesMax: 0, usedBytes: 0, staysFull: true });
  const callsOfTenSeconds = () => {
    for (let second = 0; second < 10; second++) {
      reclaimer.tick();
      clock.run(1_000);
    }
    return calls.splice(0);
  };
  expect(callsOfTenSeconds()).toEqual(["flush 9"]);
  store.applied.index = 9;
  expect(callsOfTenSeconds()).toEqual(["compact"]);
});

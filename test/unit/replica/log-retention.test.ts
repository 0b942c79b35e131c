import { expect, test } from "bun:test";
import { LogRetention } from "../../../src/replica/space/log-retention.ts";

/** A member on a disk that is short of space, with one other voter. Both have flushed entry 10. */
function memberAs(role: "leader" | "follower") {
  const [applied, progress, report] = [{ index: 10 }, { match: 10 }, { applied: 10, disk: undefined }];
  const replica = {
    space: { isTight: true, isShort: true, freeBytes: 0 },
    quota: { isNear: false },
    raft: {
      configuration: { incoming: ["a", "b"], outgoing: [] },
      progress: new Map(role === "leader" ? [["b", progress]] : []),
    },
    store: { applied, state: { runs: { fileBytes: 1000 } } },
    driver: { applied },
    log: { bytesAfter: () => 100 },
    members: { others: [{ nodeId: "b" }], isMember: () => true },
  };
  const retention = new LogRetention(replica, { refresh() {}, all: new Map([["b", { report }]]) });
  const heldAt = (nowMs: number) => {
    retention.tick(nowMs);
    return retention.heldIndex;
  };
  const advance = (index: number) => {
    if (role === "leader") progress.match = index;
    else report.applied = index;
  };
  return { applied, report, heldAt, advance };
}

test.each(["leader", "follower"])(
  "a %s keeps its log until a voter has lagged for 15 s without advancing",
  (role) => {
    const { applied, heldAt, advance } = memberAs(role);
    // An idle minute is no time in which the voter is stuck.
    expect([heldAt(0), heldAt(60_000)]).toEqual([10, 10]);
    applied.index = 50;
    expect([heldAt(60_001), heldAt(74_000), heldAt(75_000)]).toEqual([10, 10, Infinity]);
    advance(20);
    expect([heldAt(76_000), heldAt(90_000), heldAt(91_000)]).toEqual([20, 20, Infinity]);
  },
);

test("the log for a voter that is left behind gives way after 3 s", () => {
  const { applied, report, heldAt } = memberAs("leader");
  applied.index = 50;
  report.disk = { isLeftBehind: true, fileSystems: [] };
  expect([heldAt(0), heldAt(2_000), heldAt(3_000)]).toEqual([10, 10, Infinity]);
});

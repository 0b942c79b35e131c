import { expect, test } from "bun:test";
import { LogRetention } from "../../../../src/replica/space/log-retention.ts";

const diskOf = (id: string, offeredBytes: number, reservedBytes = 0) => ({
  fileSystems: [{ id, offeredBytes, reservedBytes, freeBytes: 0 }],
});

/** A member on a disk that is short of space, with one other voter. Both have flushed entry 10. */
function memberAs(role: "leader" | "follower") {
  const [applied, progress, report] = [{ index: 10 }, { match: 10 }, { applied: 10, disk: undefined }];
  const replica = {
    late: () => replica,
    space: { isTight: true, isShort: true, freeBytes: 0, status: diskOf("own", 1000) },
    quota: { isNear: false },
    raft: {
      configuration: { incoming: ["a", "b"], outgoing: [] },
      progress: new Map(role === "leader" ? [["b", progress]] : []),
    },
    store: { applied, state: { runs: { fileBytes: 1000 } } },
    driver: { applied },
    persister: { bytesAfter: () => 100 },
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
  return { space: replica.space, applied, report, heldAt, advance };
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

test.each([
  ["is left behind", { ...diskOf("other", 1000), isLeftBehind: true }, Infinity],
  ["has a clearly smaller disk", diskOf("other", 899), Infinity],
  ["has an equal disk", diskOf("other", 900), 11],
  ["looks smaller by no more than its merge may take", diskOf("other", 850, 50), 11],
  ["looks smaller by more than that", diskOf("other", 849, 50), Infinity],
])("the log for an advancing voter that %s is kept while no write needs the space", (_, disk, ifTight) => {
  const { space, applied, report, heldAt, advance } = memberAs("leader");
  [applied.index, report.disk, space.isTight, space.isShort] = [50, disk, false, false];
  expect(heldAt(0)).toBe(10);
  space.isTight = true;
  advance(11);
  expect(heldAt(50)).toBe(ifTight);
});

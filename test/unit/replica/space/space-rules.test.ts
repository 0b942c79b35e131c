import { expect, test } from "bun:test";
import { judgeSpace, SpaceLedger } from "../../../../src/replica/space/space-rules.ts";

/** A disk on which each byte of a command takes two. Beyond the headroom, deletions have 150, and the grace is 50. */
function measured(headroom: number, { passing = 0, ...more } = {}) {
  const budget = { offeredBytes: 12_800, unitBytes: 100, costPerByte: 2, deletionBytes: 300 };
  return {
    ...{ nowMs: 10_000, appendableBytes: 100_000, isWaiting: false, isStoreBusy: false },
    ...{ pendingBytes: 0, othersDeletableBytes: Infinity },
    budgets: [{ ...budget, headroomBytes: 2 * headroom, passingBytes: 2 * passing }],
    ...more,
  };
}

const judged = (...measurements) =>
  measurements.reduce((before, each) => judgeSpace(before, each), undefined);

test("each kind of work reaches only its own part of the reserve", () => {
  expect(judged(measured(1000, { passing: 200, pendingBytes: 10 }))).toMatchObject({
    limits: { data: 990, deletion: 1140, compaction: 1215, upkeep: 100_000 },
    settled: { data: 1200, deletion: 1350, compaction: 1425, upkeep: Infinity },
  });
});

test("the scarcer file system decides", () => {
  const budgets = [measured(5000), measured(700)].flatMap((each) => each.budgets);
  budgets[0].offeredBytes *= 2;
  expect(judged(measured(0, { budgets }))).toMatchObject({
    level: "tight",
    limits: { data: 700 },
    wantedBytesMax: 400,
  });
});

test("a leader deletes no more than the other full voters can", () => {
  const state = judged(measured(1000, { othersDeletableBytes: 40, pendingBytes: 10 }));
  expect([state.limits.deletion, state.settled.deletion]).toEqual([30, 40]);
});

test("nothing exceeds what the log can take", () => {
  const { limits } = judged(measured(-1, { appendableBytes: 20 }));
  expect(limits).toEqual({ data: 0, deletion: 20, compaction: 20, upkeep: 20, entry: 20 });
});

test("without a measured file system, only a write that waits makes a member short", () => {
  const levelIf = (isWaiting) => judged(measured(0, { budgets: [], isWaiting })).level;
  expect([levelIf(false), levelIf(true)]).toEqual(["ample", "short"]);
});

test.each([
  ["an eighth of the disk is ample", [measured(800)], "ample"],
  ["less is tight", [measured(799)], "tight"],
  ["no headroom is tight", [measured(0)], "tight"],
  ["a used reserve is full", [measured(-1)], "full"],
  ["it is only short if the log will give it back", [measured(-1, { passing: 1 })], "short"],
  [
    "that hope lasts for less than 5 s",
    [measured(-1, { passing: 9 }), measured(-1, { passing: 9, nowMs: 14_999 })],
    "short",
  ],
  ["and not for 5 s", [measured(-1, { passing: 9 }), measured(-1, { passing: 9, nowMs: 15_000 })], "full"],
  [
    "each shortage has its own 5 s",
    [measured(-1, { passing: 9 }), measured(9), measured(-1, { passing: 9, nowMs: 99_000 })],
    "short",
  ],
  ["a full member needs a margin", [measured(-1), measured(99)], "full"],
  [
    "a write that has not tried the freed space yet keeps no member full",
    [measured(-1), measured(1000, { isWaiting: true })],
    "short",
  ],
  [
    "a write that stays refused does",
    [measured(-1), measured(1000, { isWaiting: true, nowMs: 11_000 })],
    "full",
  ],
  ["a full member's margin is two units", [measured(-1), measured(100)], "tight"],
])("%s", (_, measurements, level) => {
  expect(judged(...measurements).level).toBe(level);
});

test("1 GiB of headroom is ample on any disk", () => {
  const levelWith = (headroomBytes) =>
    judged(measured(0, { budgets: [{ ...measured(0).budgets[0], offeredBytes: 2 ** 40, headroomBytes }] }))
      .level;
  expect([levelWith(2 ** 30), levelWith(2 ** 30 - 1)]).toEqual(["ample", "tight"]);
});

test.each([{ isWaiting: true }, { appendableBytes: 0 }])(
  "with %j a member is stuck and full after a second",
  (waits) => {
    const after = (ms) => judged(measured(5000, waits), measured(5000, { ...waits, nowMs: 10_000 + ms }));
    expect(after(999)).toMatchObject({ level: "short", isStuck: false });
    expect(after(1000)).toMatchObject({ level: "full", isStuck: true, settled: { data: 0 } });
    expect(judged(measured(-1), measured(-1, { nowMs: 99_000 })).isStuck).toBe(false);
  },
);

test("work is subtracted until the next measurement", () => {
  const ledger = new SpaceLedger(measured(1000));
  expect([600, 400, 1].map((cost) => ledger.admit("data", cost))).toEqual(["now", "now", "soon"]);
  expect([150, 1000].map((cost) => ledger.admit("deletion", cost))).toEqual(["now", "soon"]);
  ledger.judge(measured(1000), false);
  expect([ledger.admit("data", 1000), ledger.state.wantedBytes]).toEqual(["now", 0]);
});

test("a write that fits once the log is cut makes the member short, so that no smaller one overtakes it", () => {
  const ledger = new SpaceLedger(measured(300, { passing: 700 }));
  expect([ledger.admit("data", 1000), ledger.admit("data", 500)]).toEqual(["soon", "soon"]);
  for (const headroom of [300, 999]) {
    ledger.judge(measured(headroom, { passing: 1000 - headroom }), false);
    expect([ledger.state.level, ledger.admit("data", 1)]).toEqual(["short", "soon"]);
  }
  ledger.judge(measured(1000), false);
  expect(ledger.admit("data", 1000)).toBe("now");
});

test("a deletion that fits once the log is cut asks only for what its own part lacks", () => {
  const ledger = new SpaceLedger(measured(300, { passing: 700 }));
  expect([ledger.admit("deletion", 1151), ledger.state.wantedBytes]).toEqual(["never", 0]);
  expect([ledger.admit("deletion", 1150), ledger.state.wantedBytes]).toEqual(["soon", 1000]);
});

test.each([
  [400, "tight", "now"],
  [399, "full", "never"],
])("after a write that can never fit, a member with %i of headroom is %s", (headroom, level, small) => {
  const ledger = new SpaceLedger(measured(headroom));
  expect(ledger.admit("data", 50_000)).toBe("never");
  ledger.judge(measured(headroom), false);
  expect([ledger.state.level, ledger.admit("data", 1)]).toEqual([level, small]);
});

test("refusals do not raise what a full member waits for", () => {
  const ledger = new SpaceLedger(measured(-1));
  ledger.admit("data", 50_000);
  ledger.judge(measured(100), false);
  expect(ledger.state.level).toBe("tight");
});

test("a member that has become full for a large write takes small ones again at a 32nd of its disk", () => {
  const ledger = new SpaceLedger(measured(0, { passing: 1000 }));
  ledger.admit("data", 1000);
  const levels = [
    [0, 10_000],
    [0, 15_000],
    [399, 15_050],
    [400, 15_100],
  ].map(([headroom, nowMs]) => {
    ledger.judge(measured(headroom, { passing: 1000, nowMs }), false);
    return ledger.state.level;
  });
  expect(levels).toEqual(["short", "full", "full", "tight"]);
});

test("deletions have a grace once, which neither a measurement nor a restart renews, but only space", () => {
  const ledger = new SpaceLedger(measured(1000));
  const verdicts = (headroom, ...costs) => {
    ledger.judge(measured(headroom), false);
    return costs.map((cost) => ledger.admit("deletion", cost));
  };
  expect(verdicts(-5000, 51, 30)).toEqual(["never", "now"]);
  expect([ledger.admit("data", 1), ledger.admit("compaction", 1), ledger.admit("upkeep", 1)]).toEqual([
    "never",
    "never",
    "now",
  ]);
  expect(verdicts(-150, 21, 20, 1)).toEqual(["never", "now", "never"]);
  expect(verdicts(-149, 50)).toEqual(["now"]);
  expect(new SpaceLedger(measured(-150)).admit("deletion", 1)).toBe("never");
});

test("a renewal is admitted for as long as the log has any space, and a larger command only if it fits", () => {
  const ledger = new SpaceLedger(measured(-5000, { appendableBytes: 1 }));
  expect([16_385, 16_384, 1].map((cost) => ledger.admit("upkeep", cost))).toEqual(["soon", "now", "soon"]);
});

test("without space in the log, upkeep is never refused for good, and the grace is not spent", () => {
  const ledger = new SpaceLedger(measured(1000));
  ledger.judge(measured(-5000, { appendableBytes: 0 }), false);
  expect([ledger.admit("upkeep", 1), ledger.admit("deletion", 1)]).toEqual(["soon", "never"]);
  expect(ledger.state.graceBytes).toBe(50);
});

test.each([
  ["the entry that it has refused, to reach the deletions", measured(-5000), 7000],
  ["only the grace while its store frees space", measured(-5000, { isStoreBusy: true }), 50],
  ["or while its log is being cut", measured(-5000, { passing: 1 }), 50],
  ["but at least what is within its budget", measured(100, { isStoreBusy: true }), 250],
  ["and that entry if no space will come free", measured(-5000, { passing: 1, isWaiting: true }), 7000],
])("a follower takes %s", (_, measurement, bytes) => {
  expect(judgeSpace(undefined, measurement, 7000).limits.entry).toBe(bytes);
});

test("a follower with garbage takes no data into the space of its merge, but renewals and small deletions", () => {
  const ledger = new SpaceLedger(measured(-225, { mayReclaim: true }));
  const accepts = (cost, changesKeys, mayReclaim = true, headroom = -225) => {
    ledger.judge(measured(headroom, { mayReclaim }), true);
    return ledger.accept(cost, changesKeys);
  };
  expect([accepts(50, true), accepts(1, true), accepts(1, true)]).toEqual([true, false, false]);
  expect([accepts(26, true, true, -200), accepts(25, true, true, -200)]).toEqual([false, true]);
  expect(accepts(50, false)).toBe(true);
  // The overdraft is renewed when the garbage is gone, and when there is space.
  for (const renewal of [[false], [true, 0]])
    expect([accepts(1, true, ...renewal), accepts(50, true), accepts(1, true)]).toEqual([true, true, false]);
});

test("a follower keeps half of its space for the next measurement", () => {
  const ledger = new SpaceLedger(measured(5000, { appendableBytes: 1000 }));
  expect([300, 401, 400].map((cost) => ledger.accept(cost, false))).toEqual([true, false, true]);
});

test("a follower waits only 5 s for a log that does not shrink, and then takes the entry", () => {
  const first = judgeSpace(undefined, measured(-5000, { passing: 1 }), 7000);
  const limitAt = (nowMs) => judgeSpace(first, measured(-5000, { passing: 1, nowMs }), 7000).limits.entry;
  expect([limitAt(14_999), limitAt(15_000)]).toEqual([50, 7000]);
});

test("a follower is stuck while its log has no space for the next entry, and not once it leads or has taken one", () => {
  for (const end of [(ledger) => ledger.accept(1, false), (ledger) => ledger.judge(at(11_000), false)]) {
    const ledger = new SpaceLedger(at(10_000));
    ledger.accept(2000, false);
    for (const nowMs of [10_000, 11_000]) ledger.judge(at(nowMs), true);
    expect(ledger.state.isStuck).toBe(true);
    end(ledger);
    ledger.judge(at(11_050), true);
    expect(ledger.state.isStuck).toBe(false);
  }

  function at(nowMs) {
    return measured(300, { appendableBytes: 1000, nowMs });
  }
});

test("a standby takes changes as deletions, and is short of space for as long as a batch does not fit", () => {
  const ledger = new SpaceLedger(measured(1000));
  const levelAfter = (cost) => [
    ledger.follow(cost),
    ledger.judge(measured(1000), true) ?? ledger.state.level,
  ];
  expect([1150, 1151].map(levelAfter)).toEqual([
    ["now", "ample"],
    ["never", "short"],
  ]);
});

test("a follower spends its grace with its leader, so that the next leader has no new one", () => {
  const ledger = new SpaceLedger(measured(1000));
  ledger.accept(1150, true);
  ledger.judge(measured(-5000), true);
  ledger.accept(20, true);
  ledger.accept(20, false);
  ledger.accept(200_000, true);
  expect(ledger.state.graceBytes).toBe(30);
});

test("a follower holds up changes from a refused entry until it takes one", () => {
  const ledger = new SpaceLedger(measured(1000));
  expect([ledger.accept(7000, true), ledger.holdsUpChanges]).toEqual([false, true]);
  expect([ledger.accept(10, true), ledger.holdsUpChanges]).toEqual([true, false]);
});

test("the estimate of a pending deletion delays requests, and never makes a member short or full", () => {
  const ledger = new SpaceLedger(measured(5000));
  for (const nowMs of [10_000, 16_000, 99_000]) {
    ledger.judge(measured(5000, { pendingBytes: 6000, nowMs }), false);
    const verdicts = [ledger.admit("data", 10), ledger.admit("deletion", 3000)];
    expect([ledger.state.level, ...verdicts]).toEqual(["ample", "soon", "soon"]);
  }
});

test("a delayed deletion that no longer fits holds up no put", () => {
  const ledger = new SpaceLedger(measured(5000, { pendingBytes: 4000 }));
  expect(ledger.admit("deletion", 4000)).toBe("soon");
  ledger.judge(measured(1000), false);
  expect([ledger.state.level, ledger.admit("data", 10)]).toEqual(["ample", "now"]);
});

test("a deletion that waits in vain for the log to shrink does not make the member full", () => {
  const ledger = new SpaceLedger(measured(1000, { passing: 4000 }));
  const levels = [10_000, 15_000].map((nowMs) => {
    expect(ledger.admit("deletion", 4000)).toBe("soon");
    ledger.judge(measured(1000, { passing: 4000, nowMs }), false);
    return ledger.state.level;
  });
  expect(levels).toEqual(["short", "ample"]);
});

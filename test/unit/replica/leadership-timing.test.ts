// Goal: over whole sequences of ticks, the policy's timing spaces the attempts, bounds a turn, and ends each abstention.
import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { allFaults, isDisabling } from "../../../src/replica/leadership/policy.ts";
import {
  afterAttempt,
  afterTick,
  deadlinesOf,
  firstTiming,
  withoutPause,
} from "../../../src/replica/leadership/timing.ts";

const limits = { electionMinMs: 300, electionMaxMs: 600, pauseMsMin: 10_000 };
const passedMs = 100;

/** The timing of the member "a". */
class Member {
  timing = firstTiming(limits);
  writeMs = 0;

  get deadlines() {
    return deadlinesOf(this.timing, this.writeMs, limits);
  }

  run(ms: number, leader, faults = []): this {
    for (let doneMs = 0; doneMs < ms; doneMs += passedMs)
      this.timing = afterTick(
        Object.freeze(this.timing),
        { passedMs, leader, isLeader: leader === "a", faults },
        limits,
      );
    return this;
  }

  /** Returns the ms until `isDone`. The tick that notices a new leader does not count. */
  msUntil(isDone, leader, faults = []): number {
    if (leader !== this.timing.leader) this.run(passedMs, leader, faults);
    let ms = 0;
    for (; !isDone(this.deadlines); ms += passedMs) {
      if (ms > 1_000_000) return Infinity;
      this.run(passedMs, leader, faults);
    }
    return ms;
  }

  /** Makes an attempt as the leader, and returns the pause that follows. */
  pauseAfter(fault): number {
    this.run(passedMs, "a", [fault]);
    this.timing = afterAttempt(this.timing, fault, limits);
    return this.msUntil(({ isBackingOff }) => !isBackingOff, "a", [fault]);
  }
}

test("the pause between attempts doubles up to five minutes", () => {
  const member = new Member();
  const pauses = Array.from({ length: 7 }, () => member.pauseAfter("corrupt") / 1000);
  expect(pauses).toEqual([10, 20, 40, 80, 160, 300, 300]);
});

test("a leader that takes turns does not back off", () => {
  for (const fault of ["retired", "disk-full"]) expect(new Member().pauseAfter(fault)).toBe(0);
});

test.each([
  ["another member leads calmly", [[10_100, "b", ["corrupt"]]], 10_000],
  ["this member leads without a fault", [[10_000, "a"]], 10_000],
  [
    "the leader changes sooner",
    [
      [9000, "b"],
      [9000, "c"],
      [9000, "b"],
    ],
    20_000,
  ],
  [
    "the fault returns sooner",
    [
      [9000, "a"],
      [100, "a", ["corrupt"]],
      [9000, "a"],
    ],
    20_000,
  ],
  ["nobody leads", [[60_000, undefined]], 20_000],
])("the back-off begins anew only after a calm leadership: %s", (_, phases, pauseMs) => {
  const member = new Member();
  member.pauseAfter("corrupt");
  for (const phase of phases) member.run(...phase);
  expect(member.pauseAfter("corrupt")).toBe(pauseMs);
});

test("only the time as the leader counts for the pause", () => {
  const member = new Member().run(100, "a");
  member.timing = afterAttempt(member.timing, "replication-blocked", limits);
  member.run(9000, "b").run(9000, undefined);
  expect(member.msUntil(({ isBackingOff }) => !isBackingOff, "a", ["replication-blocked"])).toBe(10_000);
});

test("an attempt without its pause still doubles the next pause", () => {
  const member = new Member().run(100, "a");
  member.timing = withoutPause(afterAttempt(member.timing, "source-unreachable", limits));
  expect([member.deadlines.isBackingOff, member.pauseAfter("source-unreachable")]).toEqual([false, 20_000]);
});

test.each([
  [0, "disk-full", 1500],
  [1000, "disk-full", 6300],
  [0, "corrupt", Infinity],
])("with writes of %d ms, the turn of a leader with the fault %s lasts %d ms", (writeMs, fault, ms) => {
  const member = Object.assign(new Member(), { writeMs });
  expect(member.msUntil(({ isTurnOver }) => isTurnOver, "a", [fault])).toBe(ms);
});

test.each([
  ["a", "disk-full", 2400],
  ["b", "retired", 2400],
  ["a", "retired", 3600],
])("after the leadership of %s, a member with the fault %s abstains for %d ms", (leader, fault, ms) => {
  const member = new Member().run(1000, leader, [fault]);
  expect(member.msUntil(({ isLeaderless }) => isLeaderless, undefined, [fault])).toBe(ms);
});

test("in random sequences, attempts are spaced, turns end, and no abstention outlasts six election timeouts", () => {
  const seen = new Set();
  for (let seed = 1; seed <= 200; seed++) {
    const [prng, member] = [new Prng(seed), new Member()];
    let [leader, phaseMs, disabledMs, ledMs] = [undefined, 0, 0, Infinity];
    for (let phase = 0; phase < 40; phase++) {
      const next = ["a", "a", "b", undefined][prng.int(0, 3)];
      const faults = allFaults.filter(() => prng.int(0, 5) === 0);
      if (next !== leader) [leader, phaseMs, disabledMs] = [next, 0, 0];
      for (let ticks = prng.int(1, 150); ticks > 0; ticks--) {
        const { isBackingOff, isTurnOver, isLeaderless } = member.run(passedMs, leader, faults).deadlines;
        phaseMs += passedMs;
        disabledMs = leader === "a" && faults.some(isDisabling) ? disabledMs + passedMs : 0;
        // Another member's calm leadership shows that the cluster works, and ends the back-off.
        ledMs += leader === "a" ? passedMs : leader === "b" && phaseMs > limits.pauseMsMin ? Infinity : 0;
        const isWrong =
          (isTurnOver ? disabledMs < 1500 : disabledMs > 1500) ||
          (isLeaderless ? leader !== undefined || phaseMs < 2400 : leader === undefined && phaseMs > 3600) ||
          (!isBackingOff && ledMs < limits.pauseMsMin);
        if (isWrong) throw new Error(`Seed ${seed}, phase ${phase}: ${JSON.stringify(member.timing)}`);
        if (isTurnOver) seen.add("turn");
        if (isLeaderless) seen.add("leaderless");
        if (leader !== "a" || !faults.includes("corrupt") || isBackingOff) continue;
        [member.timing, ledMs] = [afterAttempt(member.timing, "corrupt", limits), 0];
        seen.add("attempt");
      }
    }
  }
  expect(seen.size).toBe(3);
});

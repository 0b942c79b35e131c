/** The leader raises the level by one, once, and only when nothing is in the way. */
import { expect, test } from "bun:test";
import type { Bytes } from "../../../src/lib/bytes.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { FeatureLevelRaiser } from "../../../src/replica/feature-level-raiser.ts";
import type { MemberRole } from "../../../src/replica/members/member-record.ts";
import { type Member, membersOf } from "../../../src/replica/members/members.ts";
import { decodeCommand } from "../../../src/wire/command.ts";
import type { FeatureLevelCommand } from "../../../src/wire/commands/feature-level.ts";
import type { Status } from "../../../src/wire/result-status.ts";
import { live } from "./live.ts";

const [one, two, three] = ["1", "2", "3"].map((digit) => digit.repeat(16) as NodeId) as [
  NodeId,
  NodeId,
  NodeId,
];

/** A leader with two voters and a learner. All of them support level 10, and nothing is in the way of level 9. */
class Leader {
  readonly supported = new Map<NodeId, number>([
    [one, 10],
    [two, 10],
    [three, 10],
  ]);
  readonly proposed: number[] = [];
  readonly lines: string[] = [];
  readonly sealed: number[] = [];
  readonly raft = { term: 5, isSettled: true };
  readonly machine = { featureLevel: 8 };
  isReady = true;
  isBusy = false;
  resetCount = 0;
  roles: readonly MemberRole[] = ["voter", "voter", "learner"];
  readonly level: FeatureLevelRaiser;

  constructor(levelMax = 99) {
    const take = (command: Bytes) => this.#start(command);
    const leader = this;
    this.level = new FeatureLevelRaiser(
      {
        config: { levelMax, upgrade: { finalizeAfterMs: 0 } },
        clock: { monotonicMs: () => 0 },
        level: 10,
        reports: { refresh() {}, rowOf: () => ({ report: { atMs: 0, upgrade: { finalizeAfterMs: 0 } } }) },
        identity: { members: { list: [] } },
        raft: this.raft,
        machine: this.machine,
        driver: {
          get isReady() {
            return leader.isReady;
          },
          get hasTakenOver() {
            return leader.isReady;
          },
          applied: { index: 40, term: 5 },
          propose: take,
          applier: { sealUpTo: (index) => void this.sealed.push(index) },
        },
        members: live({ others: () => this.#list.slice(1), inForce: () => membersOf(this.#list, []) }),
        boots: { admittedBoot() {} },
        accepted: { levelOf: (nodeId) => this.supported.get(nodeId) },
        log: (_, line) => void this.lines.push(line),
      },
      { waitedMs: 0, tick() {}, reset: () => void this.resetCount++ },
    );
  }

  get #list(): Member[] {
    const ids = [one, two, three];
    return ids.map((nodeId, at) => ({
      nodeId,
      level: 10,
      address: `sim:700${at + 1}`,
      role: this.roles[at]!,
    }));
  }

  #start(
    command: Bytes,
  ): ReturnType<ConstructorParameters<typeof FeatureLevelRaiser>[0]["driver"]["propose"]> {
    if (this.isBusy) return { ok: false, reason: "busy", leader: one };
    this.proposed.push((decodeCommand(command) as FeatureLevelCommand).level);
    return { ok: true, index: 41, term: this.raft.term };
  }
}

test("the leader raises the level by one, and goes on when that is applied", () => {
  const leader = new Leader();
  for (let times = 0; times < 3; times++) leader.level.tick();
  expect([leader.proposed, leader.level.inLog]).toEqual([[9], 9]);
  leader.machine.featureLevel = 9;
  leader.level.tick();
  leader.machine.featureLevel = 10;
  leader.level.tick();
  expect(leader.proposed).toEqual([9, 10]);
  expect(leader.lines).toEqual([
    "The cluster has level 9 now: older servers cannot join it any more",
    "The cluster has level 10 now: older servers cannot join it any more",
  ]);
  expect(leader.sealed).toEqual([40, 40]);
});

test("a request that comes while the level rises is told to try again", () => {
  const leader = new Leader();
  const wanted = { status: "ErrBusy", text: expect.stringContaining("the level rises in a moment") } as const;
  expect(leader.level.refusalOf(9)).toEqual(wanted);
  leader.level.tick();
  expect(leader.level.refusalOf(9)).toEqual(wanted);
  expect(new Leader(8).level.refusalOf(9)).toEqual({
    status: "ErrLevel",
    text: expect.stringContaining("levelMax"),
  });
});

test("a proposal of an earlier term does not count", () => {
  const leader = new Leader();
  leader.level.tick();
  leader.raft.term++;
  expect(leader.level.inLog).toBe(8);
  leader.level.tick();
  expect(leader.proposed).toEqual([9, 9]);
});

const obstacles: readonly (readonly [string, (leader: Leader) => void, string, Status])[] = [
  ["a learner is too old", ({ supported }) => supported.set(three, 8), "too old: sim:7003", "ErrLevel"],
  [
    "a voter is not connected",
    ({ supported }) => supported.delete(two),
    "not connected: sim:7002",
    "ErrBusy",
  ],
  [
    "a change of the members is not committed",
    ({ raft }) => {
      raft.isSettled = false;
    },
    "wait until the change of the members is over",
    "ErrBusy",
  ],
  [
    "the members are joint",
    (leader) => {
      leader.roles = ["voter", "outgoing", "incoming"];
    },
    "wait until the change of the members is over",
    "ErrBusy",
  ],
];

for (const [what, put, text, status] of obstacles)
  test(`the level stays while ${what}, and a refusal says so`, () => {
    const leader = new Leader();
    put(leader);
    leader.level.tick();
    expect(leader.proposed).toEqual([]);
    expect(leader.level.refusalOf(9)).toEqual({ status, text: expect.stringContaining(text) });
  });

test("the level stays at levelMax, and on a node that does not lead or has too much to do", () => {
  const held = new Leader(8);
  held.level.tick();
  const [follower, busy] = [new Leader(), new Leader()];
  follower.isReady = false;
  follower.level.tick();
  busy.isBusy = true;
  busy.level.tick();
  expect([held.proposed, follower.proposed, busy.proposed, busy.level.inLog]).toEqual([[], [], [], 8]);
  busy.isBusy = false;
  busy.level.tick();
  expect(busy.proposed).toEqual([9]);
});

test("below the floor, the leader proposes the floor once, although the other members are old or away", () => {
  const leader = new Leader();
  leader.machine.featureLevel = 4;
  leader.supported.set(two, 4).delete(three);
  leader.isReady = false;
  leader.level.tick();
  expect(leader.proposed).toEqual([]);
  leader.isReady = true;
  for (let times = 0; times < 3; times++) leader.level.tick();
  expect(leader.proposed).toEqual([8]);
});

test("a standby that supports the next level, but not the leader's, begins the wait anew", () => {
  const leader = new Leader();
  leader.level.noticeStandby(10);
  expect(leader.resetCount).toBe(0);
  leader.level.noticeStandby(9);
  expect(leader.resetCount).toBe(1);
});

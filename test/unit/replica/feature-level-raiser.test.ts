/** The leader raises the level by one, once, and only when nothing is in the way. */
import { expect, test } from "bun:test";
import { decodeCommand } from "../../../src/kv/command.ts";
import type { FeatureLevelCommand } from "../../../src/kv/commands/feature-level.ts";
import type { Status } from "../../../src/kv/result-status.ts";
import type { Bytes } from "../../../src/lib/bytes.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { FeatureLevelRaiser } from "../../../src/replica/feature-level-raiser.ts";
import type { MemberRole } from "../../../src/replica/members/member-record.ts";
import { type Member, membersOf } from "../../../src/replica/members/members.ts";
import { live } from "./live.ts";

const [one, two, three] = ["1", "2", "3"].map((digit) => digit.repeat(16) as NodeId) as [
  NodeId,
  NodeId,
  NodeId,
];

/** A leader with two voters and a learner. All of them support level 3, and nothing is in the way of level 2. */
class Leader {
  readonly supported = new Map<NodeId, number>([
    [one, 3],
    [two, 3],
    [three, 3],
  ]);
  readonly proposed: number[] = [];
  readonly lines: string[] = [];
  readonly sealed: number[] = [];
  readonly raft = { term: 5, isSettled: true };
  readonly machine = { featureLevel: 1 };
  isReady = true;
  isBusy = false;
  roles: readonly MemberRole[] = ["voter", "voter", "learner"];
  readonly level: FeatureLevelRaiser;

  constructor(levelMax = 9) {
    const take = (command: Bytes) => this.#start(command);
    const leader = this;
    this.level = new FeatureLevelRaiser({
      config: { levelMax },
      identity: { members: { list: [] } },
      raft: this.raft,
      machine: this.machine,
      driver: {
        get isReady() {
          return leader.isReady;
        },
        applied: { index: 40, term: 5 },
        propose: take,
        applier: { sealUpTo: (index) => void this.sealed.push(index) },
      },
      members: live({ inForce: () => membersOf(this.#list, []) }),
      boots: { admittedBoot() {} },
      accepted: { levelOf: (nodeId) => this.supported.get(nodeId) },
      log: (_, line) => void this.lines.push(line),
    });
  }

  get #list(): Member[] {
    const ids = [one, two, three];
    return ids.map((nodeId, at) => ({
      nodeId,
      level: 3,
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
  expect([leader.proposed, leader.level.inLog]).toEqual([[2], 2]);
  leader.machine.featureLevel = 2;
  leader.level.tick();
  leader.machine.featureLevel = 3;
  leader.level.tick();
  expect(leader.proposed).toEqual([2, 3]);
  expect(leader.lines).toEqual([
    "The cluster has level 2 now: older servers cannot join it any more",
    "The cluster has level 3 now: older servers cannot join it any more",
  ]);
  expect(leader.sealed).toEqual([40, 40]);
});

test("a request that comes while the level rises is told to try again", () => {
  const leader = new Leader();
  const wanted = { status: "ErrBusy", text: expect.stringContaining("the level rises in a moment") } as const;
  expect(leader.level.refusalOf(2)).toEqual(wanted);
  leader.level.tick();
  expect(leader.level.refusalOf(2)).toEqual(wanted);
  expect(new Leader(1).level.refusalOf(2)).toEqual({
    status: "ErrLevel",
    text: expect.stringContaining("levelMax"),
  });
});

test("a proposal of an earlier term does not count", () => {
  const leader = new Leader();
  leader.level.tick();
  leader.raft.term++;
  expect(leader.level.inLog).toBe(1);
  leader.level.tick();
  expect(leader.proposed).toEqual([2, 2]);
});

const obstacles: readonly (readonly [string, (leader: Leader) => void, string, Status])[] = [
  ["a learner is too old", ({ supported }) => supported.set(three, 1), "too old: sim:7003", "ErrLevel"],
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
    expect(leader.level.refusalOf(2)).toEqual({ status, text: expect.stringContaining(text) });
  });

test("the level stays at levelMax, and on a node that does not lead or has too much to do", () => {
  const held = new Leader(1);
  held.level.tick();
  const [follower, busy] = [new Leader(), new Leader()];
  follower.isReady = false;
  follower.level.tick();
  busy.isBusy = true;
  busy.level.tick();
  expect([held.proposed, follower.proposed, busy.proposed, busy.level.inLog]).toEqual([[], [], [], 1]);
  busy.isBusy = false;
  busy.level.tick();
  expect(busy.proposed).toEqual([2]);
});

/** Goal: a change of the members never leads to more or fewer voters than the request says. */

import { expect, test } from "bun:test";
import type { ChangeMembers, NamedMember } from "../../../src/api/calls/members.ts";
import { Prng } from "../../../src/env/prng.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { planChange } from "../../../src/replica/members/change-plan.ts";
import type { MemberRole } from "../../../src/replica/members/member-record.ts";
import { type Member, type Members, membersOf } from "../../../src/replica/members/members.ts";
import { afterJoint, withVoters } from "../../../src/replica/members/membership.ts";
import { chooseSeed } from "../../support/repetitions.ts";

const idOf = (number: number) => `${number}`.padStart(16, "0") as NodeId;
const addressOf = (number: number) => `sim:${7000 + number}`;

/** Returns the members 1, 2 and 3 with these roles, and the removed member 9. */
function cluster(...roles: MemberRole[]): Members {
  const list = roles.map((role, at): Member => ({ nodeId: idOf(at + 1), address: addressOf(at + 1), role }));
  return membersOf(list, [{ nodeId: idOf(9), address: addressOf(9) }]);
}

const named = (number: number, address = ""): NamedMember => ({ nodeId: idOf(number), address });

function asked(change: Partial<ChangeMembers>): ChangeMembers {
  return { promote: [], remove: [], replace: [], ...change };
}

function replaced(members: Members, old: number, next: number): string {
  const plan = planChange(members, asked({ replace: [{ old: named(old), new: named(next) }] }));
  return plan.kind === "refused" ? plan.text : plan.kind;
}

test("only a voter can be replaced, and only by a learner: other pairs are refused with the reason", () => {
  const members = cluster("voter", "voter", "learner", "learner");
  expect(replaced(members, 1, 3)).toBe("change");
  expect(replaced(members, 9, 1)).toBe("done");
  expect(replaced(members, 1, 2)).toContain("sim:7002 (0000000000000002) is a voter already");
  expect(replaced(members, 1, 1)).toContain("by itself");
  expect(replaced(members, 1, 9)).toContain("sim:7009 (0000000000000009): it was removed from the cluster");
  expect(replaced(members, 1, 8)).toContain("0000000000000008: it is not a member");
  expect(replaced(members, 8, 3)).toContain("is a learner; the members are sim:7001");
  expect(replaced(members, 8, 1)).toContain("0000000000000008 is not a member");
  expect(replaced(members, 3, 4)).toContain("one voter more");
  expect(replaced(members, 3, 1)).toContain('use "kvraft member replace 0000000000000001=0000000000000003"');
  expect(replaced(members, 9, 3)).toContain(
    "was removed already, and sim:7003 (0000000000000003) is a learner",
  );
  expect(replaced(members, 9, 9)).toContain("by itself");
});

test("in a joint configuration incoming members count as voters, and outgoing ones as removed", () => {
  const members = cluster("voter", "outgoing", "incoming");
  expect(replaced(members, 2, 3)).toBe("done");
  expect(replaced(members, 1, 2)).toContain("was removed");
  expect(replaced(members, 1, 3)).toContain("is a voter already");
});

test("a member that was named by an address must still be at that address", () => {
  const members = cluster("voter", "voter", "learner");
  for (const [address, kind] of [
    [addressOf(2), "change"],
    [addressOf(1), "refused"],
  ] as const) {
    expect(planChange(members, asked({ remove: [named(2, address)] })).kind).toBe(kind);
    expect(planChange(members, asked({ replace: [{ old: named(2, address), new: named(3) }] })).kind).toBe(
      kind,
    );
  }
  // The former address of a removed member does not matter.
  expect(planChange(members, asked({ remove: [named(9, addressOf(1))] })).kind).toBe("done");
});

const any = (prng: Prng) => named(prng.pick([1, 2, 3, 4, 5, 8, 9]));
const some = <T>(prng: Prng, make: () => T): T[] =>
  Array.from({ length: prng.pick([0, 0, 1, 1, 2, 3]) }, make);

test("a change does everything that was asked for, and nothing else", () => {
  const seed = chooseSeed(1);
  const prng = new Prng(seed);
  const kinds = { done: 0, change: 0, refused: 0 };
  for (let run = 0; run < 20_000; run++) {
    const members = cluster("voter", "voter", prng.pick(["voter", "learner"]), "learner", "learner");
    const change = asked({
      promote: some(prng, () => any(prng)),
      remove: prng.chance(1, 2) ? some(prng, () => any(prng)) : [],
      replace: some(prng, () => ({ old: any(prng), new: any(prng) })),
    });
    const plan = planChange(members, change);
    kinds[plan.kind]++;
    if (plan.kind === "refused") continue;
    const why = `seed ${seed}, run ${run}: ${JSON.stringify(change)}`;
    const after = plan.kind === "done" ? members : afterJoint(withVoters(members, plan));
    const votes = ({ nodeId }: NamedMember) => after.incoming.includes(nodeId as NodeId);
    const isThere = ({ nodeId }: NamedMember) => after.list.some((member) => member.nodeId === nodeId);
    expect(change.promote.every(votes), why).toBe(true);
    expect(change.remove.some(isThere), why).toBe(false);
    expect(
      change.replace.every((pair) => votes(pair.new) && !isThere(pair.old)),
      why,
    ).toBe(true);
    // A request that only replaces members does not change the number of voters.
    if (change.promote.length + change.remove.length === 0)
      expect(after.incoming.length, why).toBe(members.incoming.length);
    // Members that the request does not name stay as they are.
    const touched = [
      ...change.promote,
      ...change.remove,
      ...change.replace.flatMap((pair) => [pair.old, pair.new]),
    ];
    for (const { nodeId, role } of members.list)
      if (!touched.some((each) => each.nodeId === nodeId))
        expect(after.list.find((member) => member.nodeId === nodeId)?.role, why).toBe(role);
  }
  expect(Math.min(kinds.done, kinds.change, kinds.refused)).toBeGreaterThan(100);
});

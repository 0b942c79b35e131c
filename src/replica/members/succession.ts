/** The changes of the members by which a server whose data directory is lost takes the place of its own earlier member. */

import type { NodeId } from "../../raft/types.ts";
import { type Member, type Members, membersOf, withLists } from "./members.ts";
import { inOwnRight, withVoters } from "./membership.ts";
import { type Profile, titleOf, updatedProfile } from "./profile.ts";

const daySeconds = 24 * 3600;

/** Returns the member that `member` is about to replace, if there is one. */
export function predecessorOf({ list }: Members, member: Member | undefined): Member | undefined {
  return member?.role === "learner" ? list.find(({ nodeId }) => nodeId === member.replaces) : undefined;
}

/**
 * Returns the members that a rejoining server may replace: the one with its old id, else those with its name, else those at
 * its address. A learner that is about to replace a member stands for that member.
 */
export function placesOf(members: Members, oldId: string, { name, address }: Profile): Member[] {
  const own = members.list.find(({ nodeId }) => nodeId === oldId);
  if (own !== undefined) return [predecessorOf(members, own) ?? own];
  const settled = members.list.filter((member) => predecessorOf(members, member) === undefined);
  const named = settled.filter((member) => name !== undefined && member.name === name);
  return named.length > 0 ? named : settled.filter((member) => member.address === address);
}

/** Returns the learners that are about to replace `place`. */
export function successorsOf(members: Members, place: Member): Member[] {
  return members.list.filter((member) => predecessorOf(members, member) === place);
}

/** Returns when a server has rejoined in the place of this member during the last day, in seconds since 1970. */
export function rejoinsOf(members: Members, place: Member, nowMs: number): number[] {
  const { rejoins = [] } = successorsOf(members, place).at(-1) ?? place;
  return rejoins.filter((seconds) => seconds > nowMs / 1000 - daySeconds);
}

/** Adds a learner that will replace `place`. The learners of earlier attempts are removed. */
export function withSuccessor(
  members: Members,
  place: Member,
  nodeId: NodeId,
  profile: Profile,
  nowMs: number,
): Members {
  const rejoins = [...rejoinsOf(members, place, nowMs), Math.max(0, Math.floor(nowMs / 1000))];
  const learner: Member = {
    nodeId,
    ...updatedProfile(place, profile),
    role: "learner",
    replaces: place.nodeId,
    rejoins,
  };
  const { list, removed } = withoutSuccessors(members, place);
  return withLists(members, { list: [...list, learner], removed });
}

/** Removes the learners that were about to replace `place`. */
export function withoutSuccessors(members: Members, place: Member): Members {
  const abandoned = successorsOf(members, place);
  return membersOf(
    members.list.filter((member) => !abandoned.includes(member)),
    [
      ...members.removed,
      ...abandoned.map(({ nodeId, address }) => ({ nodeId, address, wasReplaced: true }) as const),
    ],
    members.reserved,
  );
}

/** Returns the configuration in which `learner` takes the role of `place`. For a voter, that is a joint one. */
export function withSuccession(members: Members, place: Member, learner: Member): Members {
  if (place.role !== "learner")
    return withVoters(members, { promote: [learner.nodeId], remove: [place.nodeId] });
  const { list, removed } = withVoters(members, { promote: [], remove: [place.nodeId] });
  return membersOf(
    list.map((member) =>
      member === learner ? { ...inOwnRight(member), ...(place.wantsVote && { wantsVote: true }) } : member,
    ),
    removed,
    members.reserved,
  );
}

/** Returns the members with `holder`, or nobody, approved to set its corrupt data directory aside and rejoin. */
export function withApproval({ list, removed, reserved }: Members, holder: Member | undefined): Members {
  const changed = list.map(
    ({ mayLeave, ...member }): Member =>
      member.nodeId === holder?.nodeId ? { ...member, mayLeave: true } : member,
  );
  return membersOf(changed, removed, reserved);
}

export function nameOf(member: Member): string {
  return `${titleOf(member)} (${member.nodeId})`;
}

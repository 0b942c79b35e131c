/**
 * Functions that make the next configuration from the present one (Raft paper, section 6; Raft thesis, chapter 4). They
 * do not check whether the change is allowed.
 */

import type { NodeId } from "../../raft/types.ts";
import { type Member, type Members, membersOf, type RemovedMember, recordsOf, withLists } from "./members.ts";
import type { Profile } from "./profile.ts";
import { updatedProfile } from "./profile.ts";

/** A change of the members: the learners to promote to voters, and the members to remove. */
export interface VoterChange {
  readonly promote: readonly NodeId[];
  readonly remove: readonly NodeId[];
}

export function isJoint(members: Members): boolean {
  return members.outgoing.length > 0;
}

export function withLearner(members: Members, nodeId: NodeId, profile: Profile): Members {
  return withLists(members, { list: [...members.list, { nodeId, ...profile, role: "learner" }] });
}

/** Returns a copy of `members` in which the member `nodeId` has the given `profile` (addresses, name and feature level). */
export function withProfile(members: Members, nodeId: NodeId, profile: Profile): Members {
  const list = members.list.map((member): Member => {
    if (member.nodeId !== nodeId) return member;
    const { address, peerAddress, level, name, etcdUrl, peerUrls, clientUrls, ...rest } = member;
    return { ...rest, ...updatedProfile(member, profile) };
  });
  return withLists(members, { list });
}

/**
 * Returns the joint configuration that promotes and removes the given nodes in one step. If the set of voters stays the
 * same, no joint phase is needed, and the final configuration is returned.
 */
export function withVoters(members: Members, { promote, remove }: VoterChange): Members {
  const list = members.list.flatMap((member): Member[] => {
    if (promote.includes(member.nodeId) && member.role === "learner")
      return [{ ...member, role: "incoming" }];
    if (!remove.includes(member.nodeId)) return [member];
    return member.role === "learner" ? [] : [{ ...member, role: "outgoing" }];
  });
  const reserved = members.reserved.filter(({ nodeId }) => !remove.includes(nodeId));
  const gone = recordsOf(members).filter(({ nodeId, role }) => role === "learner" && remove.includes(nodeId));
  return membersOf(list, [...members.removed, ...gone.map((member) => asRemoved(member, members))], reserved);
}

/**
 * Returns the configuration that completes a joint one: `incoming` members become voters, and `outgoing` ones are removed.
 */
export function afterJoint(members: Members): Members {
  const list = members.list
    .filter(({ role }) => role !== "outgoing")
    .map((member): Member => (member.role === "incoming" ? asVoter(member) : member));
  const gone = members.list
    .filter(({ role }) => role === "outgoing")
    .map((member) => asRemoved(member, members));
  return withLists(members, { list, removed: [...members.removed, ...gone] });
}

function asVoter({ claimant, wantsVote, ...member }: Member): Member {
  return { ...inOwnRight(member), role: "voter" };
}

/** Returns a copy of the member without `replaces`, so that it is no longer marked as the replacement of another member. */
export function inOwnRight({ replaces, ...member }: Member): Member {
  return member;
}

function asRemoved({ nodeId, address, name, laterFields }: Member, { list }: Members): RemovedMember {
  const wasReplaced = list.some(({ replaces }) => replaces === nodeId);
  return {
    nodeId,
    address,
    ...(name !== undefined && { name }),
    ...(wasReplaced && { wasReplaced }),
    ...(laterFields && { laterFields }),
  };
}

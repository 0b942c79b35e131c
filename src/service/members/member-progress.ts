import type { Raft } from "../../raft/raft.ts";
import type { NodeId } from "../../raft/types.ts";
import { type SentState, whyNotCaughtUp } from "../../replica/members/caught-up.ts";
import type { Members } from "../../replica/members/members.ts";
import { type Profile, profileIn } from "../../replica/members/profile.ts";

export interface MemberProgressOptions {
  readonly nodeId: NodeId;
  readonly raft: Raft;
  /** Returns the members in the newest configuration that this node knows. It may not be committed yet. */
  readonly members: () => Members;
  /** Returns about how many bytes the entries after `index` take in the log of this node. */
  readonly logBytesAfter: (index: number) => number;
  /** Returns how many bytes of a snapshot a member has fetched from this node. Undefined if it is not fetching one. */
  readonly stateSentTo: (nodeId: NodeId) => SentState | undefined;
}

/** A member and its replication progress. The progress fields below are set only when this node is the leader. */
export interface MemberProgress extends Profile {
  readonly nodeId: NodeId;
  readonly role: string;
  /** The leader knows that the member has stored the log up to this index. Undefined until a voter confirms an entry. */
  readonly match?: number;
  /** How far the member is behind the leader's log: in entries (`lag`), and in estimated bytes (`lagBytes`). */
  readonly lag?: number;
  readonly lagBytes?: number;
  /** Why a learner cannot become a voter yet. Undefined for a learner that has caught up, and for a voter. */
  readonly behind?: string;
  /** Whether the member has responded to the leader recently. */
  readonly active?: boolean;
}

/** Returns all members, in the order in which they joined. */
export function progressOfMembers(options: MemberProgressOptions): MemberProgress[] {
  const { raft, members, nodeId, logBytesAfter, stateSentTo } = options;
  const { last, durable } = raft.getState();
  return members().list.map((each) => {
    const member = { nodeId: each.nodeId, ...profileIn(each), role: each.role };
    if (!raft.isLeader) return member;
    const progress = raft.progress.get(member.nodeId);
    const match = member.nodeId === nodeId ? durable : (progress?.match ?? 0);
    const active = member.nodeId === nodeId || progress?.isHeard === true;
    const [lag, lagBytes] = [last.index - match, logBytesAfter(match)];
    const known = { ...member, match, lag, lagBytes, active };
    // A new leader begins with a match of 0 for each member. That fits a new learner, but a voter has had a log before.
    if (member.role !== "learner") return match > 0 ? known : { ...member, active };
    const behind = whyNotCaughtUp({ progress, lag, lagBytes, sent: stateSentTo(member.nodeId) });
    return behind === undefined ? known : { ...known, behind };
  });
}

import type { NodeId } from "../../raft/types.ts";
import { whyNotCaughtUp } from "../../replica/members/caught-up.ts";
import { type Profile, profileIn } from "../../replica/members/profile.ts";
import type { MemberContext } from "./member-context.ts";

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
export function progressOfMembers(context: MemberContext): MemberProgress[] {
  const { stateSentTo } = context;
  const { raft, members } = context.replica;
  const { nodeId } = context.replica.identity;
  const { last, durable } = raft.getState();
  return members.inForce.list.map((each) => {
    const member = { nodeId: each.nodeId, ...profileIn(each), role: each.role };
    if (!raft.isLeader) return member;
    const progress = raft.progress.get(member.nodeId);
    const match = member.nodeId === nodeId ? durable : (progress?.match ?? 0);
    const active = member.nodeId === nodeId || progress?.isHeard === true;
    const [lag, lagBytes] = [last.index - match, context.replica.log.bytesAfter(match)];
    const known = { ...member, match, lag, lagBytes, active };
    // A new leader begins with a match of 0 for each member. That fits a new learner, but a voter has had a log before.
    if (member.role !== "learner") return match > 0 ? known : { ...member, active };
    const behind = whyNotCaughtUp({ progress, lag, lagBytes, sent: stateSentTo(member.nodeId) });
    return behind === undefined ? known : { ...known, behind };
  });
}

import type { ReplicationProgress } from "../../api/member-report.ts";
import type { NodeId } from "../../raft/types.ts";
import { whyNotCaughtUp } from "../../replica/members/caught-up.ts";
import type { Member } from "../../replica/members/members.ts";
import { type Profile, profileIn } from "../../replica/members/profile.ts";
import type { MembershipContext } from "./membership-context.ts";

export interface MemberProgress extends Profile, ReplicationProgress {
  readonly nodeId: NodeId;
  readonly role: Member["role"];
}

/** Returns all members, in the order in which they joined. */
export function progressOfMembers(context: MembershipContext): MemberProgress[] {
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
    const [lag, lagBytes] = [last.index - match, context.replica.persister.bytesAfter(match)];
    const known = { ...member, match, lag, lagBytes, active };
    // Report no lag for a voter whose `match` is 0: a new leader starts with 0 for every member, which is true only of a new
    // learner.
    if (member.role !== "learner") return match > 0 ? known : { ...member, active };
    const behind = whyNotCaughtUp({ progress, lag, lagBytes, sent: stateSentTo(member.nodeId) });
    return behind === undefined ? known : { ...known, behind };
  });
}

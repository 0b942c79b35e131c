import type { NodeId } from "../../raft/types.ts";
import { type Members, wasRemoved } from "../../replica/members/members.ts";
import { titleOf } from "../../replica/members/profile.ts";
import { noId } from "../../rpc/hello.ts";
import type { MemberCaller } from "./member-caller.ts";
import type { MembershipContext } from "./membership-context.ts";
import type { PendingRequests } from "./pending-requests.ts";

/** Transfers the leadership to the node `to`. If `to` is `noId` (no node), any other voter may become the leader. */
export function transferLeadership(
  context: MembershipContext,
  pending: PendingRequests,
  caller: MemberCaller,
  to: string,
  deadlineMs: number,
): void {
  const { raft, driver, members } = context.replica;
  const { nodeId } = context.replica.identity;
  if (to === nodeId) return caller.answered();
  if (!driver.transferLeadership(to === noId ? undefined : (to as NodeId)))
    return caller.refused("ErrMembers", whyNoTransfer(members.inForce, to));
  const settle = () => {
    if (raft.isTransferring) return false;
    const text = "The other node did not take over in time, so this node still leads; try again";
    caller.refused("ErrMembers", text);
    return true;
  };
  // Answers the client when this node stops leading. If the client accepts any successor (`to` is `noId`), the answer is OK.
  // Otherwise the answer is "unknown", because this node does not know whether `to` has won the election.
  const lost = () =>
    to === noId
      ? caller.answered()
      : caller.unknown("This node does not lead any more, and does not know which node leads now");
  pending.add({ caller, deadlineMs, settle, lost });
}

function whyNoTransfer(members: Members, to: string): string {
  if (to === noId)
    return members.list.filter(({ role }) => role !== "learner").length === 1
      ? 'Cannot transfer the leadership: this server is the only voter; to add one, see "kvraft help member add"'
      : "Cannot transfer the leadership: no other voter can be reached and is able to lead";
  const member = members.list.find(({ nodeId }) => nodeId === to);
  const cannot = `Cannot transfer the leadership to ${member === undefined ? to : `${titleOf(member)} (${to})`}`;
  if (member === undefined)
    return `${cannot}: it ${wasRemoved(members, to) ? "was removed from the cluster" : "is not a member"}`;
  if (member.role === "learner")
    return `${cannot}: it is a learner, and only a voter can lead; make it one with "kvraft member add"`;
  if (member.role === "outgoing") return `${cannot}: it is being removed`;
  return `${cannot}: the leader has not heard from it recently`;
}

import type { Member } from "../../replica/members/members.ts";

/**
 * Whether etcd's tools see the member as a learner. A member that was added as a voter is shown as one while it catches up.
 */
export function isListedAsLearner(member: Member | undefined): boolean {
  return member?.role === "learner" && !member.wantsVote;
}

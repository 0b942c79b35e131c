import type { Member } from "../../replica/members/members.ts";

/** For etcd's tools, a member that was added as a voter is one from the start. */
export function isListedAsLearner(member: Member | undefined): boolean {
  return member?.role === "learner" && !member.wantsVote;
}

import { isQuorum, isVoter } from "../../raft/quorum.ts";
import type { NodeId } from "../../raft/types.ts";
import type { Replica } from "../replica.ts";
import { type Member, recordsOf } from "./members.ts";
import { titleOf } from "./profile.ts";

/**
 * Explains why there is no leader although a majority of servers runs: some were added as voters, but are still learners.
 * Returns "" in any other case. The text avoids "this server", because a server that waits to join shows it too.
 */
export function lateVoterProblemOf({
  raft,
  members,
  peers,
  identity,
}: Pick<Replica, "raft" | "members" | "peers" | "identity">): string {
  const { inForce } = members;
  const late = recordsOf(inForce).filter(({ wantsVote }) => wantsVote);
  const isThere = (id: NodeId): boolean => id === identity.nodeId || peers.all.get(id)?.isReachable === true;
  if (late.length === 0 || raft.leader !== undefined || isQuorum(inForce, isThere)) return "";
  const voters = inForce.list.filter(({ nodeId }) => isVoter(inForce, nodeId));
  const absent = voters.filter(({ nodeId }) => !isThere(nodeId));
  return (
    `The cluster has no leader: only ${voters.length - absent.length} of its ${voters.length} voters can be reached, and ` +
    `${listed(late)} ${late.length === 1 ? "has" : "have"} no vote until a leader has sent the data there. ` +
    `Start ${listed(absent)} with the same data. If that is lost for good, ` +
    "start a remaining voter once with --force-new-cluster, and add the others as new members"
  );
}

function listed(members: readonly Member[]): string {
  return members.map(titleOf).join(" and ");
}

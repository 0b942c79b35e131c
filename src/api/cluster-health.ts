/** Judges a cluster's health from the conditions of its members, and from comparing their reports. */
import { conditionsOf, ruleFor, twoClustersRemedy, withoutInhibited } from "./conditions.ts";
import type { HealthCondition, NodeStatus } from "./status.ts";

export interface MemberHealth {
  readonly node: NodeStatus;
  /** The member's conditions, except those that another of its conditions explains. */
  readonly conditions: readonly HealthCondition[];
  /** The conditions that `ClusterHealth.shared` does not cover. */
  readonly own: readonly HealthCondition[];
  readonly isHealthy: boolean;
}

export interface ClusterHealth {
  readonly health: "healthy" | "degraded" | "unavailable" | "unreachable";
  readonly leader: NodeStatus | undefined;
  /** The members that the leader lists and the servers of other clusters, or all given nodes if there is no leader. */
  readonly members: readonly MemberHealth[];
  /** The conditions of the whole cluster. */
  readonly shared: readonly HealthCondition[];
}

const unreachable = {
  code: "Unreachable",
  severity: "error",
  remedy: 'Start the server, or check the network. If its data is lost, see "kvraft help member replace"',
} as const;
/** Starting a former member, as after a quorum recovery, could bring the old cluster back. */
const formerMemberRemedy =
  'The cluster has no other member. Remove this address from the endpoints, or see "kvraft help member add"';
const otherTerm: HealthCondition = {
  code: "OtherTerm",
  severity: "error",
  message: "This member has not joined the present term",
  remedy: "If this lasts, check the network between the members",
};

/** After an election, two nodes may both report that they lead. The node with the higher term is the leader. */
export function leaderOf(nodes: readonly NodeStatus[]): NodeStatus | undefined {
  return nodes
    .filter((node) => node.reachable && node.role === "leader")
    .sort((a, b) => (b.term ?? 0) - (a.term ?? 0))[0];
}

export function judgeCluster(nodes: readonly NodeStatus[]): ClusterHealth {
  const leader = leaderOf(nodes);
  // The leader talks to the other site, so its view of the whole cluster is the most recent.
  const witness = leader ?? nodes.find(({ standby, backup }) => standby ?? backup);
  const shared = witness ? shownConditions(witness).filter(({ code }) => ruleFor(code).isShared) : [];
  if (leader === undefined) {
    const health = nodes.some(({ reachable }) => reachable) ? "unavailable" : "unreachable";
    return { health, leader, shared, members: nodes.map((node) => judgeMember(node, { leader, shared })) };
  }
  const listed = [leader, ...(leader.followers ?? [])];
  const members = listed.map(({ nodeId, address = "" }) => {
    const node =
      nodes.find((each) => each.nodeId === nodeId) ?? nodes.find((each) => each.address === address);
    return judgeMember(node ?? { address, reachable: false }, { leader, shared });
  });
  const voters = members.filter((_, at) => listed[at]!.role !== "learner");
  // Also list servers of another cluster. A client stays with the cluster that answers first, and that may be a member that
  // has lost its data directory and formed its own.
  for (const node of nodes)
    if (node.isForeign && !members.some((member) => member.node === node))
      members.push(judgeMember(node, { leader, shared }));
  const following = voters.filter(({ node }) => node.term === leader.term && node.leader);
  if (2 * following.length <= voters.length) return { health: "unavailable", leader, shared, members };
  return {
    health: members.every(({ isHealthy }) => isHealthy) ? "healthy" : "degraded",
    leader,
    shared,
    members,
  };
}

/** Judges the health of one server. It need not be in the leader's list of members. */
export function judgeMember(
  node: NodeStatus,
  { leader, shared }: Pick<ClusterHealth, "leader" | "shared">,
): MemberHealth {
  const isOfOtherTerm = leader !== undefined && Boolean(node.leader) && node.term !== leader.term;
  // The endpoints may name a member by another address than the leader does, so only a cluster of one can tell.
  const isFormer = !node.reachable && !node.isForeign && leader?.followers?.length === 0;
  const conditions = [
    ...shownConditions(node).map((condition) =>
      isFormer ? { ...condition, remedy: formerMemberRemedy } : condition,
    ),
    ...(isOfOtherTerm ? [otherTerm] : []),
  ];
  return {
    node,
    conditions,
    own: conditions.filter(({ code }) => !shared.some((each) => each.code === code)),
    isHealthy: !conditions.some(isError),
  };
}

export function isError({ severity }: HealthCondition): boolean {
  return severity !== "warning";
}

function shownConditions(node: NodeStatus): HealthCondition[] {
  if (node.reachable) return withoutInhibited(conditionsOf(node));
  const cause = node.isForeign ? { code: "TwoClusters", remedy: twoClustersRemedy } : {};
  return [{ ...unreachable, ...cause, message: node.error ?? "no answer" }];
}

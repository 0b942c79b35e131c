/** Judges a cluster's health from the conditions of its members, and from comparing their reports. */
import { placeOfText } from "../address/address.ts";
import { judgeVersion, ruleFor, twoClustersRemedy, withoutInhibited } from "./conditions.ts";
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
  /** Whether the cluster has shown a quorum, although too few of its members can be reached from here. */
  readonly isOutOfReach: boolean;
  /** Whether each member that the leader lists has answered, so that a silent address is no member's. */
  readonly hasAllAnswers?: boolean;
}

const unreachable = {
  code: "Unreachable",
  severity: "error",
  remedy:
    'Start the server, or check the network and TLS. If its data is lost, see "kvraft help member replace"',
} as const;
/** A removed member cannot start again, and one from before a quorum recovery could bring the old cluster back. */
const formerMemberRemedy =
  "All members answer at other addresses. Remove this address from the endpoints or servers, or " +
  'see "kvraft help member add"';
const outOfReachRemedy =
  "The cluster has a quorum, but these members cannot be reached from here. Run this command where their addresses " +
  "can be reached, or give an address for each member with -e. With TLS, use the names in their certificates";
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
  const isOutOfReach = nodes.some(({ hasQuorum }) => hasQuorum);
  const cluster = { leader, shared, isOutOfReach };
  // A member whose own status is missing may be down, so such a cluster is never healthy.
  const withoutMajority = isOutOfReach ? "degraded" : "unavailable";
  if (leader === undefined) {
    const health = nodes.some(({ reachable }) => reachable) ? withoutMajority : "unreachable";
    return { ...cluster, health, members: nodes.map((node) => judgeMember(node, cluster)) };
  }
  const listed = [leader, ...(leader.followers ?? [])];
  const members = listed.map(({ nodeId, address = "" }) => {
    const node =
      nodes.find((each) => each.nodeId === nodeId) ??
      nodes.find((each) => placeOfText(each.address) === placeOfText(address));
    return judgeMember(node ?? { address, reachable: false }, cluster);
  });
  const voters = members.filter((_, at) => listed[at]!.role !== "learner");
  const hasAllAnswers = members.every(({ node }) => node.reachable) && !leader.reserved?.length;
  // Also list servers of another cluster. A client stays with the cluster that answers first, and that may be a member that
  // has lost its data directory and formed its own.
  for (const node of nodes)
    if (node.isForeign && !members.some((member) => member.node === node))
      members.push(judgeMember(node, cluster));
  const following = voters.filter(({ node }) => node.term === leader.term && node.leader);
  if (2 * following.length <= voters.length) return { ...cluster, health: withoutMajority, members };
  return {
    ...cluster,
    health: members.every(({ isHealthy }) => isHealthy) ? "healthy" : "degraded",
    members,
    hasAllAnswers,
  };
}

/** Judges the health of one server. It need not be in the leader's list of members. */
export function judgeMember(
  node: NodeStatus,
  {
    leader,
    shared,
    isOutOfReach,
    hasAllAnswers,
  }: Pick<ClusterHealth, "leader" | "shared"> & Partial<ClusterHealth>,
): MemberHealth {
  const isOfOtherTerm = leader !== undefined && Boolean(node.leader) && node.term !== leader.term;
  const isHidden = !node.reachable && !node.isForeign && isOutOfReach;
  const remedy = isUnlisted(node, { hasAllAnswers })
    ? formerMemberRemedy
    : isHidden
      ? outOfReachRemedy
      : undefined;
  const conditions = [
    ...shownConditions(node).map((condition) =>
      remedy === undefined ? condition : { ...condition, remedy },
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

/**
 * Whether a silent address is no member's, as after a removal. The endpoints may name a member by another address than the
 * leader does, so that is known only once all members have answered.
 */
export function isUnlisted(
  node: NodeStatus,
  cluster: { readonly hasAllAnswers?: boolean | undefined },
): boolean {
  return !node.reachable && !node.isForeign && cluster.hasAllAnswers === true;
}

export function isError({ severity }: HealthCondition): boolean {
  return severity !== "warning";
}

function shownConditions(node: NodeStatus): HealthCondition[] {
  if (node.reachable) return [...judgeVersion(node), ...withoutInhibited(node.conditions ?? [])];
  const cause = node.isForeign ? { code: "TwoClusters", remedy: twoClustersRemedy } : {};
  return [{ ...unreachable, ...cause, message: node.error ?? "no answer" }];
}

/**
 * Decides whether a member with a fault leads. The function is pure, so that a test can enumerate its inputs.
 *
 * - A leader that can commit and answer gives up its role only if the other fit voters form a quorum without it.
 * - A successor lacks the leader's fault, and reports no other one. So the leadership does not circle.
 * - Nobody abstains once the cluster has long had no leader.
 *
 * The faults that only the Raft core can see, such as a lost quorum or a hanging disk, are handled there.
 */
import { isQuorum } from "../../raft/quorum.ts";
import { chooseSuccessor, type Fitness } from "../../raft/successor.ts";
import type { Configuration, Index, NodeId } from "../../raft/types.ts";

/** What a leader knows of another voter. */
export interface Voter {
  readonly id: NodeId;
  /** Whether it answers the heartbeats. */
  readonly isHeard: boolean;
  readonly match: Index;
  /** A report is `lost` if the voter was just asked in vain, and `stale` until such an attempt has ended. */
  readonly report: "fresh" | "lost" | "stale";
  /** The faults in its report, if that is fresh. A newer release may name others than `Fault`. */
  readonly faults: readonly string[];
  readonly hasMoreSpace: boolean;
  /** Whether the verdict on this member's connection for requests to it is `open` or `slow`. */
  readonly acceptsRequests: boolean;
  /** Whether it has just reached the other cluster of a standby or of a primary. */
  readonly reachesSource: boolean;
}

interface Rule {
  /** Completes the log line "This node gives up the leadership, because". */
  readonly reason: string;
  /** Whether a voter is known not to have this fault. */
  readonly isFreeOf: (voter: Voter) => boolean;
  /** Unset if the leader cannot answer, but still votes, so that one successor is enough. */
  readonly needsQuorum?: true;
  /** Set if the leader can commit nothing for its clients. It steps down, and abstains from elections. */
  readonly stepsDown?: "at once" | "after its turn";
}

const hasReported = ({ report }: Voter): boolean => report === "fresh";
const hasSpace = (voter: Voter): boolean => hasReported(voter) && voter.hasMoreSpace;

const rules = {
  // Retired members take turns, because only one's log may reach back to a lagging voter.
  retired: { reason: "its store is corrupt", isFreeOf: hasReported, stepsDown: "after its turn" },
  "disk-full": {
    reason: "its disk is short of space, and a quorum has clearly more",
    isFreeOf: hasSpace,
    needsQuorum: true,
    stepsDown: "after its turn",
  },
  // No successor could get the leader's entries. Only an attempt shows whether another member's entries would pass.
  "replication-blocked": {
    reason: "its entries have reached no quorum; check the MTU and the firewall",
    isFreeOf: () => true,
    needsQuorum: true,
    stepsDown: "at once",
  },
  corrupt: { reason: "it has a corrupt file", isFreeOf: hasReported },
  "source-unreachable": {
    reason: "it cannot reach the cluster of standby.of",
    isFreeOf: (voter) => hasReported(voter) && voter.reachesSource,
  },
  "command-too-large": {
    reason: "a command does not fit on its disk, and a quorum has clearly more space",
    isFreeOf: hasSpace,
    needsQuorum: true,
  },
  // The wrong MTU that stops the voters' requests stops their reports too, so the connection is the evidence.
  "forwarding-blocked": {
    reason: "no voter can connect to it; check the firewall and the MTU",
    isFreeOf: ({ report, acceptsRequests }) => report !== "stale" && acceptsRequests,
    needsQuorum: true,
  },
} satisfies Record<string, Rule>;

export type Fault = keyof typeof rules;

/** The most severe fault comes first. */
export const allFaults = Object.keys(rules) as readonly Fault[];

export function ruleOf(fault: Fault): Rule {
  return rules[fault];
}

export interface PolicyInput {
  readonly configuration: Configuration;
  readonly id: NodeId;
  readonly isLeader: boolean;
  /** In the order of `allFaults`. */
  readonly faults: readonly Fault[];
  /** The other voters. Only a leader knows them. */
  readonly voters: readonly Voter[];
  /** The target of this leader's last transfer that has timed out. */
  readonly failedTarget: NodeId | undefined;
  /** Whether this member has given up the leadership, or tried to, too recently for another attempt. */
  readonly isBackingOff: boolean;
  /** Whether a leader that steps down "after its turn" has had the time to bring a successor up to date. */
  readonly isTurnOver: boolean;
  /** Whether the others have had the time to elect a leader, and have not. */
  readonly isLeaderless: boolean;
}

export type Decision =
  | { readonly action: "stay" }
  | { readonly action: "abstain" }
  | { readonly action: "step down"; readonly fault: Fault }
  | { readonly action: "transfer"; readonly fault: Fault; readonly to: NodeId };

export function decide(input: PolicyInput): Decision {
  const { configuration, isLeader, faults, voters, isBackingOff, isTurnOver, isLeaderless } = input;
  if (!isLeader) return { action: faults.some(isDisabling) && !isLeaderless ? "abstain" : "stay" };
  for (const fault of faults) {
    const { isFreeOf, needsQuorum, stepsDown } = ruleOf(fault);
    // The back-off protects the requests that an attempt interrupts, and a leader that takes turns serves none.
    if (voters.length === 0 || (isBackingOff && stepsDown !== "after its turn")) continue;
    const fit = voters.filter((each) => each.isHeard && isFreeOf(each) && !each.faults.includes("disk-full"));
    if (needsQuorum && !isDispensable(configuration, input.id, (id) => fit.some((each) => each.id === id)))
      continue;
    if (stepsDown === "at once" || (stepsDown !== undefined && isTurnOver))
      return { action: "step down", fault };
    const candidates = fit.map(({ id, match, faults }) => ({ id, match, fitness: fitnessWith(faults) }));
    const to = chooseSuccessor(candidates, { mustBeFit: true, index: 0, failedTarget: input.failedTarget });
    if (to !== undefined) return { action: "transfer", fault, to };
  }
  return { action: "stay" };
}

/** The rule of the quorum: the cluster can do without the member `own` only if the other fit voters form a quorum. */
export function isDispensable(
  configuration: Configuration,
  own: NodeId,
  isFit: (id: NodeId) => boolean,
): boolean {
  return isQuorum(configuration, (id) => id !== own && isFit(id));
}

/** Whether a member with this fault should not campaign. */
export function isDisabling(fault: Fault): boolean {
  return ruleOf(fault).stepsDown !== undefined;
}

/** `reported` may name faults of a newer release. */
export function fitnessWith(reported: readonly string[]): Fitness {
  if (reported.length === 0) return "fit";
  return allFaults.some((fault) => isDisabling(fault) && reported.includes(fault)) ? "abstains" : "impaired";
}

import { isQuorum, isRefused } from "./quorum.ts";
import type { Configuration, NodeId, RequestVote } from "./types.ts";

/** Tallies the votes that this node receives in one election. Counts only voters, and only the first reply from each. */
export class Ballot {
  readonly #votes = new Map<NodeId, boolean>();

  record(voter: NodeId, granted: boolean): void {
    if (!this.#votes.has(voter)) this.#votes.set(voter, granted);
  }

  awaits(voter: NodeId): boolean {
    return !this.#votes.has(voter);
  }

  result(configuration: Configuration): "won" | "lost" | "open" {
    if (isQuorum(configuration, (id) => this.#votes.get(id) === true)) return "won";
    if (isRefused(configuration, (id) => this.#votes.get(id) === false)) return "lost";
    return "open";
  }

  /** Whether the election can be won only with the vote of `absent`. */
  needs(absent: NodeId | undefined, configuration: Configuration): boolean {
    return isRefused(configuration, (id) => !(this.#votes.get(id) ?? id !== absent));
  }
}

/**
 * Whether the pre-candidate `own` has priority over the pre-candidate `other`: their logs end with the same entry, and `own`
 * has the higher id. If so, `own` refuses its pre-vote to `other`, which avoids a split vote.
 *
 * A node uses this rule only for a short time after it starts its pre-vote. Otherwise a node that has a high id but cannot
 * win would block the other pre-candidates forever.
 */
export function hasPriority(
  own: Pick<RequestVote, "from" | "last">,
  other: Pick<RequestVote, "from" | "last">,
): boolean {
  const isEqual = own.last.index === other.last.index && own.last.term === other.last.term;
  return isEqual && own.from > other.from;
}

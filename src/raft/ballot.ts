import { isQuorum, isRefused } from "./quorum.ts";
import type { Configuration, NodeId, RequestVote } from "./types.ts";

/** Tallies the votes that this node receives in one election. Counts only voters, and only the first reply from each. */
export class Ballot {
  readonly #votes = new Map<NodeId, boolean>();

  record(voter: NodeId, granted: boolean): void {
    if (!this.#votes.has(voter)) this.#votes.set(voter, granted);
  }

  result(configuration: Configuration): "won" | "lost" | "open" {
    if (isQuorum(configuration, (id) => this.#votes.get(id) === true)) return "won";
    if (isRefused(configuration, (id) => this.#votes.get(id) === false)) return "lost";
    return "open";
  }
}

/**
 * Breaks the tie between two pre-candidates whose logs end with the same entry: returns true if `own` has the higher id.
 * `own` then refuses its pre-vote to `other`. Returns false if the logs end differently.
 *
 * This avoids a split vote when several followers campaign at once. The caller uses this tie-break only just after starting
 * its pre-vote. Otherwise a node with a high id that cannot win would block the other pre-candidates forever.
 */
export function hasPriority(
  own: Pick<RequestVote, "from" | "last">,
  other: Pick<RequestVote, "from" | "last">,
): boolean {
  const isEqual = own.last.index === other.last.index && own.last.term === other.last.term;
  return isEqual && own.from > other.from;
}

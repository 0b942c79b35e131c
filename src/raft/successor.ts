/** The one rule by which a leader chooses its successor, whatever makes it hand over. */
import type { Index, NodeId } from "./types.ts";

/**
 * What the host knows of a voter. An `impaired` one has a fault, but would campaign. One that `abstains` ignores a
 * TimeoutNow, so a transfer to it would only stop the writes until its timeout. A voter without a known fault is `fit`.
 */
export type Fitness = "fit" | "impaired" | "abstains";

/** A voter that answers the heartbeats. */
export interface Candidate {
  readonly id: NodeId;
  readonly match: Index;
  readonly fitness: Fitness;
}

export interface SuccessorNeeds {
  /** Set if the leader can as well stay. One that must go takes an impaired successor, which saves an election timeout. */
  readonly mustBeFit: boolean;
  /** A voter that lacks this entry may not catch up in time, so it is not preferred for being fit. */
  readonly index: Index;
  /** The target of the last transfer that has timed out. It may be dead, or unable to lead, so it is the last choice. */
  readonly failedTarget: NodeId | undefined;
}

export function chooseSuccessor(candidates: readonly Candidate[], needs: SuccessorNeeds): NodeId | undefined {
  const rankOf = ({ id, match, fitness }: Candidate): number =>
    id === needs.failedTarget ? 0 : fitness === "fit" && match >= needs.index ? 2 : 1;
  return candidates
    .filter(({ fitness }) => (needs.mustBeFit ? fitness === "fit" : fitness !== "abstains"))
    .sort((a, b) => rankOf(b) - rankOf(a) || b.match - a.match)[0]?.id;
}

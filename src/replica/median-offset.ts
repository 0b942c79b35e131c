import { voters } from "../raft/quorum.ts";
import type { Configuration, NodeId } from "../raft/types.ts";

/**
 * Returns the median of the voters' clock offsets. An offset is how many ms a voter's wall clock is ahead of the cluster's
 * lease clock.
 *
 * `presentMs` is the offset that the cluster uses now. It is also used for each voter whose offset is unknown. With an even
 * number of voters, there are two middle values, and the function returns the one nearer to `presentMs`.
 */
export function medianOffset(
  configuration: Configuration,
  presentMs: number,
  offsetOf: (id: NodeId) => number | undefined,
): number {
  const offsets = voters(configuration).map((id) => offsetOf(id) ?? presentMs);
  offsets.sort((a, b) => a - b);
  const upper = offsets[Math.floor(offsets.length / 2)]!;
  const lower = offsets[Math.ceil(offsets.length / 2) - 1]!;
  return Math.abs(lower - presentMs) < Math.abs(upper - presentMs) ? lower : upper;
}

import { voters } from "../raft/quorum.ts";
import type { Configuration, NodeId } from "../raft/types.ts";

/**
 * Returns the median of the voters' offsets. An offset says how far a voter's wall clock is ahead of the cluster's lease
 * clock. `presentMs` is the offset that the cluster uses now. An unknown offset counts as `presentMs`. If there are two
 * middle values, returns the one nearer to `presentMs`.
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

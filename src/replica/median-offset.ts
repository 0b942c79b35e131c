import { voters } from "../raft/quorum.ts";
import type { Configuration, NodeId } from "../raft/types.ts";

/**
 * Returns how many ms the voters' wall clocks are ahead of the cluster's lease clock, as the median over all voters.
 *
 * `presentMs` is the offset that the cluster uses now. A voter whose clock is unknown counts with this offset. An even
 * number of voters gives two middle values, and the function returns the one nearer to `presentMs`.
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

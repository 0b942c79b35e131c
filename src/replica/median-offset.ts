import { voters } from "../raft/quorum.ts";
import type { Configuration, NodeId } from "../raft/types.ts";

/**
 * Returns the median of the voters' clock offsets (wall clock minus the cluster's lease clock). The current offset,
 * `presentMs`, stands in for unknown ones. Of two middle values, the one nearer to `presentMs` is returned.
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

import type { Configuration, NodeId } from "../raft/types.ts";

/**
 * Returns the median of the voters' clock offsets. An offset is how many ms a voter's wall clock is ahead of the cluster's
 * lease clock.
 *
 * `presentMs` is the offset that the cluster uses now. It is also used for each voter whose offset is unknown. With an even
 * number of voters, there are two middle values, and the function returns the one nearer to `presentMs`. A joint
 * configuration has a median in each half, and the nearer one counts too.
 */
export function medianOffset(
  { incoming, outgoing }: Configuration,
  presentMs: number,
  offsetOf: (id: NodeId) => number | undefined,
): number {
  const nearer = (a: number, b: number) => (Math.abs(a - presentMs) < Math.abs(b - presentMs) ? a : b);
  const medianOf = (voters: readonly NodeId[]) => {
    const offsets = voters.map((id) => offsetOf(id) ?? presentMs).sort((a, b) => a - b);
    return nearer(offsets[Math.ceil(offsets.length / 2) - 1]!, offsets[Math.floor(offsets.length / 2)]!);
  };
  return outgoing.length === 0 ? medianOf(incoming) : nearer(medianOf(incoming), medianOf(outgoing));
}

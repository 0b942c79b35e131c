/** The totals of the members since their starts, from /v1/figures. */
export interface Figures {
  /** The number of members that are in the totals. */
  readonly members: number;
  readonly reads: number;
  readonly writes: number;
  /** `counts` has one more bucket than `boundsMs`, for all slower requests. */
  readonly latency: { readonly boundsMs: readonly number[]; readonly counts: readonly number[] };
}

export interface Sample {
  readonly atMs: number;
  readonly figures: Figures;
}

export type Measure = "reads" | "writes" | "medianMs" | "p99Ms";

/** One point of the charts. A measure is undefined when it is not known, and the chart then has a gap. */
export type Point = { readonly atMs: number } & { readonly [Name in Measure]?: number | undefined };

/** Returns the rates per second and the latencies between two samples. */
export function pointBetween(before: Sample, now: Sample): Point {
  const rate = (from: number, to: number) => ((to - from) * 1000) / (now.atMs - before.atMs);
  const { boundsMs, counts } = now.figures.latency;
  const added = counts.map((count, at) => count - (before.figures.latency.counts[at] ?? 0));
  const reads = rate(before.figures.reads, now.figures.reads);
  const writes = rate(before.figures.writes, now.figures.writes);
  // The totals cannot be compared when a member has gone, come back or restarted.
  if (before.figures.members !== now.figures.members || Math.min(reads, writes, ...added) < 0)
    return { atMs: now.atMs };
  return {
    atMs: now.atMs,
    reads,
    writes,
    medianMs: quantile(0.5, boundsMs, added),
    p99Ms: quantile(0.99, boundsMs, added),
  };
}

/** Estimates a quantile, assuming that the requests are spread evenly inside of a bucket. */
function quantile(share: number, bounds: readonly number[], counts: readonly number[]): number | undefined {
  let rank = share * counts.reduce((sum, count) => sum + count, 0);
  for (const [at, count] of counts.entries()) {
    const low = bounds[at - 1] ?? 0;
    if (count > 0 && rank <= count) return low + (((bounds[at] ?? low) - low) * rank) / count;
    rank -= count;
  }
  return undefined;
}

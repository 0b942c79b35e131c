import { bucketBoundsMs } from "../lib/histogram.ts";
import type { RequestMeter } from "./request-meter.ts";

/** Statistics about the requests that a server has answered since it started. */
export interface RequestSummary {
  readonly reads: number;
  readonly writes: number;
  readonly refusals: number;
  /** A histogram: `counts[n]` requests took between `boundsMs[n - 1]` and `boundsMs[n]`. The last bucket is unbounded. */
  readonly latency: { readonly boundsMs: readonly number[]; readonly counts: readonly number[] };
}

export function summaryOf(requests: RequestMeter | undefined): RequestSummary {
  const sums = {
    reads: 0,
    writes: 0,
    refusals: requests?.refusals.reduce((sum, count) => sum + count) ?? 0,
  };
  const counts = new Array<number>(bucketBoundsMs.length + 1).fill(0);
  for (const { isWrite, durations, served } of requests?.series ?? []) {
    sums[isWrite ? "writes" : "reads"] += served;
    for (const [bucket, count] of durations.counts.entries()) counts[bucket]! += count;
  }
  return { ...sums, latency: { boundsMs: bucketBoundsMs, counts } };
}

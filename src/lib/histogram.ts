/** The upper bounds of the `Histogram` buckets, in ms. They cover durations from a fast fsync to a request timeout. */
export const bucketBoundsMs: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 150, 250, 500, 1000, 2500, 5000, 10_000,
];

/** Counts durations in fixed buckets. Adding a duration allocates nothing. */
export class Histogram {
  /** The number of durations in each bucket, not cumulative. The extra last bucket counts those above the highest bound. */
  readonly counts = new Float64Array(bucketBoundsMs.length + 1);
  count = 0;
  sumMs = 0;

  /** Adds the same duration `count` times. */
  add(ms: number, count = 1): void {
    let bucket = 0;
    while (bucket < bucketBoundsMs.length && ms > bucketBoundsMs[bucket]!) bucket++;
    this.counts[bucket]! += count;
    this.count += count;
    this.sumMs += ms * count;
  }
}

/** The usual upper bounds of the `Histogram` buckets, in ms. They cover durations from a fast fsync to a request timeout. */
export const bucketBoundsMs: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 150, 250, 500, 1000, 2500, 5000, 10_000,
];

/** Counts durations in fixed buckets. Adding a duration allocates nothing. */
export class Histogram {
  /** The number of durations in each bucket, not cumulative. The extra last bucket counts those above the highest bound. */
  readonly counts: Float64Array;
  readonly boundsMs: readonly number[];
  /** Counts the same durations in other buckets. */
  readonly twin: Histogram | undefined;
  count = 0;
  sumMs = 0;

  constructor(boundsMs = bucketBoundsMs, twin?: Histogram) {
    this.counts = new Float64Array(boundsMs.length + 1);
    this.boundsMs = boundsMs;
    this.twin = twin;
  }

  /** The twin has buckets as etcd has them: `count` bounds, each twice the one before. */
  static withDoublingTwin(firstMs: number, count: number): Histogram {
    return new Histogram(
      bucketBoundsMs,
      new Histogram(Array.from({ length: count }, (_, at) => firstMs * 2 ** at)),
    );
  }

  /** Adds the same duration `count` times. */
  add(ms: number, count = 1): void {
    let bucket = 0;
    while (bucket < this.boundsMs.length && ms > this.boundsMs[bucket]!) bucket++;
    this.counts[bucket]! += count;
    this.count += count;
    this.sumMs += ms * count;
    this.twin?.add(ms, count);
  }
}

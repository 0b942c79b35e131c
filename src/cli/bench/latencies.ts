/** Each bucket is this much wider than the one before, so a percentile is at most 1 % too high. */
const bucketsPerDoubling = 70;
/** The buckets reach from 1 microsecond to 38 hours. The last one also takes all longer times. */
const doublings = 37;

export interface LatencySummary {
  readonly p50Ms: number;
  readonly p90Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly worstMs: number;
}

export interface Bar {
  readonly belowMs: number;
  readonly count: number;
}

/** A histogram of times. Its memory does not grow with the length of a run. */
export class Latencies {
  readonly #counts = new Float64Array(doublings * bucketsPerDoubling);
  #worstMs = 0;
  count = 0;

  add(ms: number, count = 1): void {
    const bucket = Math.floor(Math.log2(Math.max(1, ms * 1000)) * bucketsPerDoubling);
    this.#counts[Math.min(bucket, this.#counts.length - 1)]! += count;
    this.count += count;
    if (ms > this.#worstMs) this.#worstMs = ms;
  }

  /** All figures are 0 when no time was added. */
  summary(): LatencySummary {
    return {
      p50Ms: this.#percentileMs(0.5),
      p90Ms: this.#percentileMs(0.9),
      p99Ms: this.#percentileMs(0.99),
      p999Ms: this.#percentileMs(0.999),
      worstMs: this.#worstMs,
    };
  }

  /** Returns one bar for each doubling of the time, from the shortest time to the longest. */
  bars(): Bar[] {
    const bars = Array.from({ length: doublings }, (_, at) => {
      const counts = this.#counts.subarray(at * bucketsPerDoubling, (at + 1) * bucketsPerDoubling);
      return { belowMs: 2 ** (at + 1) / 1000, count: counts.reduce((sum, count) => sum + count) };
    });
    const isUsed = (bar: Bar) => bar.count > 0;
    return bars.slice(bars.findIndex(isUsed), bars.findLastIndex(isUsed) + 1);
  }

  #percentileMs(share: number): number {
    let bucket = 0;
    for (let passed = 0; passed < this.count * share; bucket++) passed += this.#counts[bucket]!;
    return Math.min(this.#worstMs, 2 ** (bucket / bucketsPerDoubling) / 1000);
  }
}

/** The histogram has this many buckets for each doubling of the latency. With 70, a percentile is at most 1 % too high. */
const bucketsPerDoubling = 70;
/** The histogram covers 1 to 2^37 microseconds (38 hours). Longer latencies go into the last bucket. */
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

/** A histogram of request latencies. It uses a fixed amount of memory. */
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

  /** Returns the percentiles and the worst latency. All are 0 if the histogram is empty. */
  summary(): LatencySummary {
    return {
      p50Ms: this.#percentileMs(0.5),
      p90Ms: this.#percentileMs(0.9),
      p99Ms: this.#percentileMs(0.99),
      p999Ms: this.#percentileMs(0.999),
      worstMs: this.#worstMs,
    };
  }

  /** Returns the bars of a latency histogram. The upper bound doubles from bar to bar. Omits empty bars at both ends. */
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

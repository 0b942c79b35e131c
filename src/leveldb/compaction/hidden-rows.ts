import type { Run } from "../run/run.ts";

/** Handling a row costs about as much as reading this many more bytes. */
export const rowCostBytes = 256;

/**
 * Decides when scans have passed so many hidden rows that a merge pays, as seeks do in LevelDB. A byte that they read in vain
 * buys one merged byte. The count begins anew whenever the runs change, so a merge is not made just to be outdated by flushes.
 */
export class HiddenRows {
  readonly runs: readonly Run[];
  /** Whether all runs should be merged, after a flush: only that puts tombstones out of the way. */
  wantsFlush = false;
  readonly #costBytesMin: number;
  #tombstones = 0;
  #hasAsked = false;

  /** `costBytesMin` stands for what any merge costs, such as its syncs. */
  constructor(runs: readonly Run[], costBytesMin: number) {
    this.runs = runs;
    this.#costBytesMin = costBytesMin;
  }

  /** Call this after each scan. Returns, at most once, the run with which all newer ones should be merged now. */
  afterScan(tombstones: number): Run | undefined {
    if (this.#hasAsked) return undefined;
    this.#tombstones += tombstones;
    let balance = -this.#costBytesMin;
    let oldest: Run | undefined;
    for (const run of this.runs) {
      balance += run.hiddenBytes - run.bytes - run.rows * rowCostBytes;
      if (balance >= 0 && run.hiddenBytes > 0) oldest = run;
    }
    // A tombstone mostly has a row below it.
    const tombstoneBytes = 2 * this.#tombstones * rowCostBytes;
    this.wantsFlush =
      oldest === undefined && tombstoneBytes > this.#costBytesMin && balance + tombstoneBytes >= 0;
    this.#hasAsked = this.wantsFlush || oldest !== undefined;
    return oldest;
  }

  /** Returns the oldest run, if its merge has waited for this flush. */
  afterSeal(): Run | undefined {
    const oldest = this.wantsFlush ? this.runs.at(-1) : undefined;
    this.wantsFlush = false;
    return oldest;
  }
}

import type { Run } from "../run/run.ts";

/** Handling a row costs about as much as reading this many more bytes. */
export const rowCostBytes = 256;
/** A byte that the event loop has read in vain buys this many bytes of the worker's merges. */
const mergedPerHiddenByte = 2;
/** Writes soon outdate a merge. So each byte that was written meanwhile takes back this many. */
const mergedPerWrittenByte = 32;

/**
 * Decides when scans have passed so many hidden rows that a merge pays, as seeks do in LevelDB. The count begins anew
 * whenever the runs change.
 */
export class HiddenRows {
  readonly runs: readonly Run[];
  /** Whether all runs should be merged, after a flush: only that puts tombstones out of the way. */
  wantsFlush = false;
  readonly #costBytesMin: number;
  #tombstones = 0;
  #firstMemoryBytes: number | undefined;
  #hasAsked = false;

  /** `costBytesMin` stands for what any merge costs, such as its syncs. */
  constructor(runs: readonly Run[], costBytesMin: number) {
    this.runs = runs;
    this.#costBytesMin = costBytesMin;
  }

  /**
   * Call this after each scan, with the size of the memtables. Returns, at most once, the run with which all newer ones
   * should be merged now.
   */
  afterScan(tombstones: number, memoryBytes: number): Run | undefined {
    if (this.#hasAsked) return undefined;
    this.#tombstones += tombstones;
    this.#firstMemoryBytes ??= memoryBytes;
    let balance = -this.#costBytesMin - mergedPerWrittenByte * (memoryBytes - this.#firstMemoryBytes);
    let oldest: Run | undefined;
    for (const run of this.runs) {
      balance += mergedPerHiddenByte * run.hiddenBytes - run.bytes - run.rows * rowCostBytes;
      if (balance >= 0 && run.hiddenBytes > 0) oldest = run;
    }
    const tombstoneBytes = mergedPerHiddenByte * this.#tombstones * rowCostBytes;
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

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
  /** The run with which all newer ones should be merged, after a flush. The owner clears it when it has ordered that. */
  wanted: Run | undefined;
  readonly #costBytesMin: number;
  #tombstones = 0;
  #firstMemoryBytes: number | undefined;
  #hasAsked = false;

  /** `costBytesMin` stands for what any merge costs, such as its syncs. */
  constructor(runs: readonly Run[], costBytesMin: number) {
    this.runs = runs;
    this.#costBytesMin = costBytesMin;
  }

  /** Call this after each scan, with the size of the memtables. */
  afterScan(tombstones: number, memoryBytes: number): void {
    if (this.#hasAsked) return;
    this.#tombstones += tombstones;
    this.#firstMemoryBytes ??= memoryBytes;
    let balance = -this.#costBytesMin - mergedPerWrittenByte * (memoryBytes - this.#firstMemoryBytes);
    for (const run of this.runs) {
      // Only a merge with the oldest run puts tombstones out of the way.
      const hiddenBytes = run.hiddenBytes + (run === this.runs.at(-1) ? this.#tombstones * rowCostBytes : 0);
      balance += mergedPerHiddenByte * hiddenBytes - run.bytes - run.rows * rowCostBytes;
      if (balance >= 0 && hiddenBytes > 0) this.wanted = run;
    }
    this.#hasAsked = this.wanted !== undefined;
  }
}

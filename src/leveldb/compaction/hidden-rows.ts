import type { Run } from "../run/run.ts";

/** Handling a row costs about as much as reading this many more bytes. */
export const rowCostBytes = 256;
/** Merging a byte costs as much as passing this many. */
const hiddenPerMergedByte = 8;
/** Up to this size, a merge is risked long before scans have paid for it, because little is lost if they end. */
const riskedBytesMax = 64 * 1024 * 1024;
const hiddenPerRiskedByte = 1 / 2;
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
    const writtenBytes = mergedPerWrittenByte * (memoryBytes - this.#firstMemoryBytes);
    let [mergedBytes, passedBytes] = [this.#costBytesMin, 0];
    for (const run of this.runs) {
      // Only a merge with the oldest run puts tombstones out of the way.
      const hiddenBytes = run.hiddenBytes + (run === this.runs.at(-1) ? this.#tombstones * rowCostBytes : 0);
      passedBytes += hiddenBytes;
      mergedBytes += run.bytes + run.rows * rowCostBytes;
      const risked = Math.min(mergedBytes, riskedBytesMax);
      const price =
        hiddenPerRiskedByte * (risked + writtenBytes) + hiddenPerMergedByte * (mergedBytes - risked);
      if (passedBytes >= price && hiddenBytes > 0) this.wanted = run;
    }
    this.#hasAsked = this.wanted !== undefined;
  }
}

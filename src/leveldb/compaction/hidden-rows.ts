import type { Run } from "../run/run.ts";

/** Handling a row costs about as much as reading this many more bytes. */
export const rowCostBytes = 256;
/** Merging one byte costs as much as scanning past this many bytes of overwritten or deleted rows. */
const hiddenPerMergedByte = 8;
/** A merge of up to this many bytes starts after few scans, because little work is wasted if the scans stop. */
const riskedBytesMax = 64 * 1024 * 1024;
const hiddenPerRiskedByte = 1 / 2;
/** Writes soon undo the gain of a merge. So each byte written since the first scan adds this many bytes to its cost. */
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
      // Count tombstones only for the oldest run, because only a merge that includes it can drop them.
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

/** The rules that slow down writes when the worker thread falls behind with flushes or merges. */

/** At most this many sealed (immutable) memtables may wait for the worker thread to flush them. */
export const sealedMax = 2;
/** With `autoFlush`, the store checks whether to pause the writer each time this many bytes have been written. */
export const pauseEveryBytes = 256 * 1024;
export const pauseMsMax = 4;
/**
 * A memtable's target size is the total size of the table files divided by this number. So a larger store uses larger
 * memtables, whose runs need fewer merges.
 */
export const filesPerMemtable = 16;
/** Writes above this average size cost little but their flushes and merges, so they get larger memtables. */
export const hugeWriteBytes = 16 * 1024;

/**
 * Returns the backpressure, from 0 (write at full speed) to 1 (stop writing). It is the higher of two values:
 *
 * - One rises from 0 to 1 as `memtables` goes from 2 to 3. `memtables` is the size of the unflushed data, in full memtables.
 * - The other rises from 0 to 1 as `runCount` goes from `3 * runsMax` to `6 * runsMax`.
 */
export function pressureOf(memtables: number, runCount: number, runsMax: number): number {
  const memory = (memtables - (1 + sealedMax / 2)) / (sealedMax / 2);
  const runs = (runCount - 3 * runsMax) / (3 * runsMax);
  return Math.min(1, Math.max(0, memory, runs));
}

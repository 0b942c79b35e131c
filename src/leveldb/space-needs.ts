/** Estimates the free space that the store needs in order to free space. */
import { filesPerRun } from "./compaction/merge-policy.ts";
import { approximateSize, type StoreRange } from "./properties.ts";
import type { Run } from "./run/run.ts";
import type { Table } from "./run/table.ts";

/** A deleted key is stored twice, as a tombstone and as an event. These are the bytes of both besides the key. */
const deletionOverheadBytes = 24;

/**
 * Returns the free space that a merge needs: it writes a file before it frees any, and keeps a partly read file of each run.
 * Without `countsBegun`, runs that a merge is already reading are left out, because their space is taken already.
 */
export function mergeBytesOf(runs: readonly Run[], countsBegun = true): number {
  let [totalBytes, partlyReadBytes, largestBytes] = [0, 0, 0];
  for (const { parts, bytes } of runs) {
    const largest = parts.reduce((most, { table }) => Math.max(most, table.file.bytes), 0);
    totalBytes += bytes;
    if (countsBegun || parts[0]?.from === undefined) partlyReadBytes += largest;
    largestBytes = Math.max(largestBytes, largest);
  }
  return Math.min(totalBytes, partlyReadBytes + Math.max(largestBytes, totalBytes / filesPerRun));
}

/** Returns about the size of MANIFEST, which has two keys of each file. With long keys, it rivals the files. */
export function manifestBytesOf(runs: readonly Run[]): number {
  let bytes = 0;
  for (const { parts } of runs)
    for (const { table } of parts) bytes += table.file.smallest.length + table.file.largest.length;
  return bytes;
}

/** The bytes that a deletion of `range`, by default of all keys, adds to the files. A range may read their indexes. */
export function deletionBytesOf(runs: readonly Run[], range?: StoreRange): number {
  if (range !== undefined) return approximateSize(runs, range, deletionBytesIn);
  return runs.reduce(
    (sum, { parts }) => parts.reduce((bytes, { table }) => bytes + deletionBytesIn(table), sum),
    0,
  );
}

function deletionBytesIn({ file, footer }: Table): number {
  return footer.keys * (file.smallest.length + file.largest.length + deletionOverheadBytes);
}

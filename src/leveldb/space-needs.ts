/** Estimates the free space that the store needs in order to free space. */

import { type Bytes, compareBytes, emptyBytes } from "../lib/bytes.ts";
import { filesPerRun } from "./compaction/merge-policy.ts";
import { MemtableCursor } from "./memtable/memtable-cursor.ts";
import type { StoreRange } from "./properties.ts";
import type { KeyPlace } from "./read/cursor.ts";
import type { Layers } from "./read/key-lookup.ts";
import { isTombstoneAt } from "./record.ts";
import { RowPointer } from "./run/block.ts";
import type { Run } from "./run/run.ts";
import type { Section } from "./run/section.ts";
import type { Table } from "./run/table.ts";

/** A deleted key is stored twice, as a tombstone and as an event. These are the bytes of both besides the key. */
const deletionOverheadBytes = 24;
const sampledBlocksMax = 64;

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

/** Guesses what a deletion of all keys adds to the files, from the first and the last key of each. */
export function deletionBytesOf(runs: readonly Run[]): number {
  let bytes = 0;
  for (const { parts } of runs)
    for (const { file, footer } of parts.map(({ table }) => table))
      bytes += footer.keys * (file.smallest.length + file.largest.length + deletionOverheadBytes);
  return bytes;
}

/**
 * Estimates what a deletion of `ranges` adds to the files. No footer has the length of the keys, so it reads evenly spaced
 * blocks, without values where a file has such blocks.
 */
export function tombstoneBytesOf({ memory, runs }: Layers, given: readonly StoreRange[]): number {
  const ranges = unionOf(given);
  const spans = ranges.flatMap((range) =>
    runs.flatMap(({ parts }) => parts.flatMap(({ table }) => spanOf(table, range) ?? [])),
  );
  const step = Math.max(1, spans.reduce((sum, { count }) => sum + count, 0) / sampledBlocksMax);
  let [bytes, at] = [0, step / 2];
  for (const { section, range, first, count } of spans) {
    for (; at < count; at += step) bytes += step * tombstoneBytesIn(section, first + Math.floor(at), range);
    at -= count;
  }
  for (const { memtable } of memory) {
    const cursor = new MemtableCursor(memtable, Infinity, Infinity);
    for (const { start, limit } of ranges)
      for (cursor.seek(start); cursor.isValid && cursor.compareKey(limit) < 0; cursor.next())
        if (!cursor.isTombstone()) bytes += tombstoneBytesAt(cursor.keyPlace);
  }
  return bytes;
}

function tombstoneBytesAt({ keyStart, keyEnd }: KeyPlace): number {
  return 2 * (keyEnd - keyStart) + deletionOverheadBytes;
}

function unionOf(ranges: readonly StoreRange[]): StoreRange[] {
  const union: { readonly start: Bytes; limit: Bytes }[] = [];
  for (const { start, limit } of ranges.toSorted((a, b) => compareBytes(a.start, b.start))) {
    const last = union.at(-1);
    if (last === undefined || compareBytes(last.limit, start) < 0) union.push({ start, limit });
    else if (compareBytes(last.limit, limit) < 0) last.limit = limit;
  }
  return union;
}

/** The blocks of one file that may have keys of `range`. */
interface BlockSpan {
  readonly section: Section;
  readonly range: StoreRange;
  readonly first: number;
  readonly count: number;
}

function spanOf({ file, heads: { newest: section } }: Table, range: StoreRange): BlockSpan | undefined {
  const isOutside =
    compareBytes(range.start, file.largest) > 0 || compareBytes(range.limit, file.smallest) <= 0;
  if (isOutside || section.blocks === 0) return undefined;
  const first = section.blockOf(range.start);
  return { section, range, first, count: Math.max(0, section.blockOf(range.limit) - first + 1) };
}

function tombstoneBytesIn(section: Section, number: number, { start, limit }: StoreRange): number {
  const [block, row] = [section.rows(number, false), new RowPointer(emptyBytes)];
  let bytes = 0;
  for (let at = 0; at < block.count; at++) {
    section.load(row, block, at);
    if (row.compareKey(start) >= 0 && row.compareKey(limit) < 0 && !isTombstoneAt(row.bytes, row.keyEnd))
      bytes += tombstoneBytesAt(row);
  }
  return bytes;
}

/** Estimates the free space that the store needs in order to free space. */

import { type Bytes, compareBytes, copyBetween, emptyBytes } from "../lib/bytes.ts";
import { filesPerRun } from "./compaction/merge-policy.ts";
import { MemtableCursor } from "./memtable/memtable-cursor.ts";
import type { StoreRange } from "./properties.ts";
import type { KeyPlace } from "./read/cursor.ts";
import { headIn, type Layers } from "./read/key-lookup.ts";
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
 * Returns the most that deletions can add to a store whose rows take `rowBytes`. A server stores each key whole, in a row
 * that is longer by half of `deletionOverheadBytes`.
 */
export function tombstoneBytesMaxOf(rowBytes: number): number {
  return 2 * rowBytes;
}

/**
 * Estimates what a deletion of `ranges` adds to the files. No footer has the length of the keys, so it reads evenly spaced
 * blocks, without values where a file has such blocks.
 */
export function tombstoneBytesOf(layers: Layers, given: readonly StoreRange[]): number {
  const { memory, runs } = layers;
  const ranges = unionOf(given);
  const spans = ranges.flatMap((range) =>
    runs.flatMap(({ parts }) => parts.flatMap(({ table }) => spanOf(table, range) ?? [])),
  );
  const step = Math.max(1, spans.reduce((sum, { count }) => sum + count, 0) / sampledBlocksMax);
  let [bytes, at] = [0, step / 2];
  for (const { section, range, first, count } of spans) {
    for (; at < count; at += step) {
      const keys = keysIn(section, first + Math.floor(at), range);
      // A repeated deletion finds its keys in older files still. That matters only for a range too large to read whole.
      if (step === 1 || !seemDeleted(keys, layers))
        for (const key of keys) bytes += step * tombstoneBytesAt(key);
    }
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

/** Judges adjacent keys by the first and the last. */
function seemDeleted(keys: readonly KeyPlace[], layers: Layers): boolean {
  // A lookup may reuse the memory of the block, so both keys are copied first.
  return [...keys.slice(0, 1), ...keys.slice(-1)]
    .map(({ bytes, keyStart, keyEnd }) => copyBetween(bytes, keyStart, keyEnd))
    .every((key) => headIn(layers, key, Infinity) === undefined);
}

function keysIn(section: Section, number: number, { start, limit }: StoreRange): KeyPlace[] {
  const [block, row] = [section.rows(number, false), new RowPointer(emptyBytes)];
  const keys: KeyPlace[] = [];
  for (let at = 0; at < block.count; at++) {
    section.load(row, block, at);
    if (row.compareKey(start) >= 0 && row.compareKey(limit) < 0 && !isTombstoneAt(row.bytes, row.keyEnd))
      keys.push({ bytes: row.bytes, keyStart: row.keyStart, keyEnd: row.keyEnd });
  }
  return keys;
}

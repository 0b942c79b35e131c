/**
 * Merges sorted sources of rows (memtables or runs) into one stream. It does no I/O itself. It keeps the newest version of
 * each key, and the older versions that historical reads may need.
 *
 * Each record says how many versions its key has had. If the record is not marked as complete (record.ts), this count leaves
 * out the versions in older sources. The merge then adds the counts from those sources.
 */
import { type Bytes, compareRanges, copyBetween, copyRange } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { headOf } from "../key-head.ts";
import {
  completeInPlace,
  copyWithLife,
  foldLife,
  isCompleteAt,
  isTombstoneAt,
  isTombstoneRecord,
  lifeGrowthBytesMax,
  type MutableLife,
  readLife,
  tombstoneRecord,
} from "../record.ts";
import { isKeyBetween, type Retention } from "../retention.ts";
import type { RowSource, RunRowSink } from "../run/row-stream.ts";

export interface MergeRules extends Retention {
  /**
   * True if the merge includes the store's oldest run, so no older versions exist outside the merge. The merge can then drop
   * a tombstone if it keeps no older version of that key. It can also mark the version count in each record as complete
   * (record.ts).
   */
  readonly isBottom: boolean;
  /**
   * The oldest sequence number at which the store can still be read. The merge drops each version that was overwritten at or
   * before this number. With Infinity, it drops all old versions.
   * If the key range `versioned` is set, this number applies only to the keys in that range. All other keys keep only their
   * newest version.
   */
  readonly historyFloor: number;
}

/**
 * One step of a merge ends after this many versions or bytes. A key may have a million versions, or hundreds of large ones,
 * and the caller of `step` must be able to pause between them.
 */
const versionsPerStepMax = 256;
const bytesPerStepMax = 64 * 1024;

/**
 * A source in the heap of a merge. `high` and `low` are the first eight bytes of the source's current key, as two
 * numbers. To compare two keys, the merge compares these numbers first, because this is fast and usually enough.
 */
class HeapEntry {
  readonly source: RowSource;
  /** The number of the source: 0 for the newest one, and higher numbers for older ones. */
  readonly layer: number;
  high = 0;
  low = 0;

  constructor(source: RowSource, layer: number) {
    this.source = source;
    this.layer = layer;
    if (source.isValid) this.note();
  }

  /** Caches the first eight bytes of the source's current key, for fast comparisons. Requires `source.isValid`. */
  note(): void {
    const { bytes, keyStart, keyEnd } = this.source;
    this.high = headOf(bytes, keyStart, keyEnd);
    this.low = headOf(bytes, keyStart + 4, keyEnd);
  }
}

/** The newest version of the current key in one input of the merge. */
interface NewestInLayer extends MutableLife {
  /** The number of the merge input that holds this version; 0 is the newest input. */
  readonly layer: number;
  readonly sequence: number;
  readonly isTombstone: boolean;
}

/** The state of merging one key that has several versions. Merging them may take several calls of `step`. */
interface OpenKey {
  /** The key being merged. It is a copy, because an input may overwrite its buffer when it moves to the next row. */
  readonly key: Bytes;
  /**
   * The oldest sequence number at which this key must stay readable. The merge keeps every version that is visible at this
   * number or later. With Infinity, it keeps only the key's newest version.
   */
  readonly floor: number;
  /**
   * `below[n]` holds the key's creation sequence number and version count, according to all merge inputs older than input n.
   * The merge needs this for a record whose `isComplete` is false, because that record's count leaves out the older inputs.
   * Example: such a record in input n has the count 2, and `below[n]` has the count 3. The merge writes the record with the
   * count 5.
   */
  readonly below: (NewestInLayer | undefined)[];
  /**
   * The sequence number of the version of `key` that was merged most recently; Infinity before the first one. Versions are
   * merged from newest to oldest.
   */
  previous: number;
  /**
   * The sequence numbers of the key's tombstones that the merge has read but not written. The merge writes them only if it
   * also keeps an older value of the key.
   */
  readonly waiting: number[];
}

/**
 * Merges several sorted sources of rows. Pass the sources to the constructor newest first. Each `step` merges the versions
 * of one key, but a key with many versions takes several steps.
 */
export class Merge {
  /** The size of the rows that the merge has passed, also of those that it has dropped. */
  readBytes = 0;
  readonly #rules: MergeRules;
  /** Scratch buffer for a row that the merge modifies. Reusing it is safe, because `RowSink.add` copies the row. */
  #scratch = new Uint8Array(1024);
  readonly #life: MutableLife = { created: 0, count: 0, isComplete: false };
  /** A binary heap of the sources: the smallest key first, and for equal keys the newest source first. */
  readonly #heap: HeapEntry[] = [];
  #open: OpenKey | undefined;

  constructor(newestFirst: readonly RowSource[], rules: MergeRules) {
    this.#rules = rules;
    for (const [layer, source] of newestFirst.entries())
      if (source.isValid) this.#heap.push(new HeapEntry(source, layer));
    for (let at = (this.#heap.length >> 1) - 1; at >= 0; at--) this.#siftDown(at);
  }

  get isDone(): boolean {
    return this.#heap.length === 0;
  }

  /** Whether the last `step` finished all versions of its key. Only then may the caller start a new output file. */
  get isBetweenKeys(): boolean {
    return this.#open === undefined;
  }

  /** Returns a copy of the next key; undefined if the merge is done. Requires `isBetweenKeys`. */
  nextKey(): Bytes | undefined {
    const source = this.#heap[0]?.source;
    return source?.bytes.slice(source.keyStart, source.keyEnd);
  }

  /**
   * Merges versions of one key into `sink`, and returns how many versions it read. A key with many versions takes several
   * calls: see `isBetweenKeys`. Throws DecodeError if a record is corrupt. Do not call this after the merge is done.
   */
  step(sink: RunRowSink): number {
    const untilBytes = this.readBytes + bytesPerStepMax;
    if (this.#open !== undefined) return this.#continueKey(sink, this.#open, untilBytes);
    const heap = this.#heap;
    const head = heap[0]!;
    head.source.loadValue?.();
    const { bytes, keyStart, keyEnd, recordEnd, sequence } = head.source;
    const { high, low } = head;
    this.#advanceFirst();
    const next = heap[0];
    if (
      next === undefined ||
      next.high !== high ||
      next.low !== low ||
      !isSameKey(next, bytes, keyStart, keyEnd)
    ) {
      this.#addSingle(sink, bytes, keyStart, keyEnd, recordEnd, sequence);
      return 1;
    }
    const open = this.#openKey(head.layer, bytes, keyStart, keyEnd, recordEnd, sequence);
    this.#open = open;
    this.#addVersion(sink, open, head.layer, bytes, keyEnd, recordEnd, sequence);
    return 1 + this.#continueKey(sink, open, untilBytes);
  }

  /** Handles a key that has only one version in all sources. This is the common case. */
  #addSingle(
    sink: RunRowSink,
    bytes: Bytes,
    keyStart: number,
    keyEnd: number,
    recordEnd: number,
    sequence: number,
  ): void {
    if (this.#isDropped(bytes, keyStart, keyEnd, sequence)) return;
    if (!this.#rules.isBottom) return sink.add(bytes, keyStart, keyEnd, recordEnd, sequence);
    if (isTombstoneAt(bytes, keyEnd)) return;
    if (isCompleteAt(bytes, keyEnd)) return sink.add(bytes, keyStart, keyEnd, recordEnd, sequence);
    const length = recordEnd - keyStart;
    copyRange(bytes, keyStart, recordEnd, this.#scratchFor(length), 0);
    completeInPlace(this.#scratch, keyEnd - keyStart);
    sink.add(this.#scratch, 0, keyEnd - keyStart, length, sequence);
  }

  /**
   * Whether this row is a temporary row that the merge may now discard. A row is temporary if its key starts with
   * `dropped.prefix`. It may be discarded once it is older than `historyFloor`, the oldest sequence number that can still be
   * read.
   */
  #isDropped(bytes: Bytes, keyStart: number, keyEnd: number, sequence: number): boolean {
    const { dropped, historyFloor } = this.#rules;
    return (
      dropped !== undefined &&
      sequence < historyFloor &&
      keyEnd > keyStart &&
      bytes[keyStart] === dropped.prefix
    );
  }

  /**
   * Prepares to merge a key that has several versions. The arguments describe the newest version, and `layer` is the index
   * of the source that holds it. Every other source that has the key must still be positioned on its first row for that key.
   */
  #openKey(
    layer: number,
    bytes: Bytes,
    start: number,
    end: number,
    recordEnd: number,
    sequence: number,
  ): OpenKey {
    const { versioned, historyFloor, isBottom } = this.#rules;
    const floor =
      versioned === undefined || isKeyBetween(versioned, bytes, start, end) ? historyFloor : Infinity;
    const newest = [newestOf(layer, bytes, end, recordEnd, sequence)];
    for (const entry of this.#heap) {
      if (entry.layer === layer || !isSameKey(entry, bytes, start, end)) continue;
      const { source } = entry;
      let at = newest.length;
      for (; newest[at - 1]!.layer > entry.layer; at--) newest[at] = newest[at - 1]!;
      newest[at] = newestOf(entry.layer, source.bytes, source.keyEnd, source.recordEnd, source.sequence);
    }
    const below = new Array<NewestInLayer | undefined>(newest[newest.length - 1]!.layer + 1);
    let older: NewestInLayer | undefined;
    for (let at = newest.length - 1; at >= 0; at--) {
      const own = newest[at]!;
      below[own.layer] = older;
      const { created, count, isComplete } = older !== undefined || isBottom ? foldLife(own, older) : own;
      own.created = created;
      own.count = count;
      own.isComplete = isComplete;
      older = own;
    }
    return { key: copyBetween(bytes, start, end), floor, below, previous: Infinity, waiting: [] };
  }

  /**
   * Continues to merge the key `open.key`, of which only some versions have been merged so far. Reads at most
   * `versionsPerStepMax` more versions, stops when `readBytes` reaches `untilBytes`, and returns how many it read.
   */
  #continueKey(sink: RunRowSink, open: OpenKey, untilBytes: number): number {
    for (let count = 0; ; count++) {
      const head = this.#heap[0];
      if (head === undefined || !isSameKey(head, open.key, 0, open.key.length)) {
        this.#open = undefined;
        return count;
      }
      if (count === versionsPerStepMax || this.readBytes >= untilBytes) return count;
      head.source.loadValue?.();
      const { bytes, keyEnd, recordEnd, sequence } = head.source;
      this.#addVersion(sink, open, head.layer, bytes, keyEnd, recordEnd, sequence);
      this.#advanceFirst();
    }
  }

  /**
   * Adds one version of a key to the merge's output (`sink`), unless no read can see that version any more. If two inputs
   * have a version with the same sequence number, only the one from the newer input is kept.
   */
  #addVersion(
    sink: RunRowSink,
    open: OpenKey,
    layer: number,
    bytes: Bytes,
    keyEnd: number,
    recordEnd: number,
    sequence: number,
  ): void {
    const { previous, waiting } = open;
    if (sequence > previous) throw new DecodeError("an older layer holds a newer version of a key");
    // Drop this version if no read can see it. A newer version replaced it at sequence number `previous`, and the oldest
    // possible read is at `open.floor`. So this version is needed only if it was replaced after `open.floor`. The newest
    // version (`previous` is Infinity) is always visible.
    const isSeen = previous === Infinity || (sequence < previous && previous > open.floor);
    open.previous = sequence;
    if (!isSeen || this.#isDropped(open.key, 0, open.key.length, sequence)) return;
    const keyStart = keyEnd - open.key.length;
    if (isTombstoneRecord(bytes, keyEnd, recordEnd)) {
      if (this.#rules.isBottom) waiting.push(sequence);
      else sink.add(bytes, keyStart, keyEnd, recordEnd, sequence);
      return;
    }
    if (waiting.length > 0) this.#addWaiting(sink, open);
    const below = open.below[layer];
    if (isCompleteAt(bytes, keyEnd) || (below === undefined && !this.#rules.isBottom))
      return sink.add(bytes, keyStart, keyEnd, recordEnd, sequence);
    readLife(bytes, keyEnd, recordEnd, this.#life);
    const row = this.#scratchFor(recordEnd - keyStart + lifeGrowthBytesMax);
    copyRange(bytes, keyStart, keyEnd, row, 0);
    const end = copyWithLife(bytes, keyEnd, recordEnd, foldLife(this.#life, below), row, open.key.length);
    sink.add(row, 0, open.key.length, end, sequence);
  }

  #scratchFor(length: number): Bytes {
    if (length > this.#scratch.length)
      this.#scratch = new Uint8Array(length + Math.min(length, bytesPerStepMax));
    return this.#scratch;
  }

  #addWaiting(sink: RunRowSink, { key, waiting }: OpenKey): void {
    const length = key.length + tombstoneRecord.length;
    const row = this.#scratchFor(length);
    copyRange(key, 0, key.length, row, 0);
    copyRange(tombstoneRecord, 0, tombstoneRecord.length, row, key.length);
    for (const sequence of waiting) sink.add(row, 0, key.length, length, sequence);
    waiting.length = 0;
  }

  #advanceFirst(): void {
    const heap = this.#heap;
    const head = heap[0]!;
    this.readBytes += head.source.recordEnd - head.source.keyStart;
    head.source.advance();
    if (head.source.isValid) head.note();
    else {
      const last = heap.pop()!;
      if (heap.length === 0) return;
      heap[0] = last;
    }
    this.#siftDown(0);
  }

  #siftDown(from: number): void {
    const heap = this.#heap;
    const head = heap[from]!;
    let at = from;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (!isBefore(heap[child]!, head)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = head;
  }
}

function isBefore(a: HeapEntry, b: HeapEntry): boolean {
  if (a.high !== b.high) return a.high < b.high;
  if (a.low !== b.low) return a.low < b.low;
  const order = compareKeys(a.source, b.source);
  return order === 0 ? a.layer < b.layer : order < 0;
}

function compareKeys(a: RowSource, b: RowSource): number {
  return compareRanges(a.bytes, a.keyStart, a.keyEnd, b.bytes, b.keyStart, b.keyEnd);
}

function isSameKey({ source }: HeapEntry, bytes: Bytes, keyStart: number, keyEnd: number): boolean {
  const length = keyEnd - keyStart;
  if (source.keyEnd - source.keyStart !== length) return false;
  const other = source.bytes;
  const otherStart = source.keyStart;
  for (let at = length - 1; at >= 0; at--) if (other[otherStart + at] !== bytes[keyStart + at]) return false;
  return true;
}

function newestOf(
  layer: number,
  bytes: Bytes,
  recordStart: number,
  recordEnd: number,
  sequence: number,
): NewestInLayer {
  const isTombstone = isTombstoneAt(bytes, recordStart);
  const newest = { layer, sequence, created: 0, count: 0, isComplete: false, isTombstone };
  readLife(bytes, recordStart, recordEnd, newest);
  return newest;
}

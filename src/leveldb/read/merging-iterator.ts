import { assert } from "../../lib/assert.ts";
import { type Bytes, compareBytes, compareRanges } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { type StoreRecord, withLifetime } from "../../lib/store-record.ts";
import { foldLife } from "../record.ts";
import type { VersionedRange } from "../retention.ts";
import type { Cursor } from "./cursor.ts";
import type { Gap, Gaps, ReadPoint } from "./gaps.ts";
import { ScanMemory } from "./scan-memory.ts";
import { ShownRow } from "./shown-row.ts";
import type { View } from "./view.ts";

export interface ShownState {
  readonly sequence: number;
  readonly range: VersionedRange | undefined;
  readonly showsDeletions: boolean;
  /** Whether `close` recycles the iterator's buffers, which invalidates the keys and values that it returned. */
  readonly reusesMemory: boolean;
  readonly fillCache: boolean;
  readonly readsHeads: boolean;
  readonly isLazy: boolean;
  /** Without this, the iterator passes every tombstone. */
  readonly gaps: Gaps | undefined;
  /** The value of `Gaps.changes` when the view was taken. */
  readonly changes: number;
}

/** Fewer tombstones in a row are passed faster than a gap is found and jumped over. */
const tombstonesBeforeJump = 8;

/**
 * Iterates over the keys that a store had when the iterator was created. Later writes, flushes and merges do not affect it.
 * Call a seek method first. Call `close` at the end, to release memory and files.
 *
 * The iterator has one cursor for each memtable and each run. A cursor is on the current key if its memtable or run contains
 * that key. Otherwise it is already past that key, so it must be moved back when the iterator changes direction.
 *
 * The iterator ignores versions that are newer than its sequence number. A key's value is its newest remaining version. If
 * no version remains, the key counts as deleted.
 */
export class MergingIterator {
  /** How many tombstones it has passed. A jump counts as several. */
  tombstones = 0;
  readonly #view: View;
  /** Whether the iterator also stops on deleted keys. Otherwise it skips them. */
  readonly #showsDeletions: boolean;
  /** If set, iteration is limited to this key range. */
  readonly #range: VersionedRange | undefined;
  readonly #closed: (iterator: MergingIterator) => void;
  /** One cursor for each memtable and each run, newest first; undefined after `close`. */
  #cursors: readonly Cursor[] | undefined;
  #current: Cursor | undefined;
  /** The first `#holderCount` of these are on the current key, newest first. `#current` is one of them. */
  readonly #holders: Cursor[] = [];
  #holderCount = 0;
  /**
   * The cursor with the next key after the current one. A cursor that is alone on its key advances until it reaches that
   * key.
   */
  #runnerUp: Cursor | undefined;
  #direction: 1 | -1 = 1;
  /** Scratch objects, reused for every key to avoid allocations during a scan. */
  readonly #older = { created: 0, count: 0, isComplete: false, sequence: 0, isTombstone: false };
  readonly #row = new ShownRow();
  readonly #memory: ScanMemory | undefined;
  #failure: KvraftError | undefined;
  readonly #gaps: Gaps | undefined;
  readonly #moment: ReadPoint;
  /** The first of the tombstones that the iterator has met since its last live key or its last seek. */
  #firstTombstone: Bytes | undefined;
  /** After this many more tombstones, the iterator looks for a gap. */
  #untilJump = 0;
  /** The looks in a row that have found no gap. Each one doubles the pause. */
  #vainLooks = 0;
  #jumpedSince = 0;
  /** The sequence number of the newest tombstone that the cursors leave out. */
  readonly #leftOutSince: number = 0;

  /**
   * Creates an iterator over `view` that ignores versions above `sequence` and keys outside `range`. `close` releases
   * `view` and calls the callback `closed`.
   */
  constructor(
    view: View,
    {
      sequence,
      range,
      showsDeletions,
      reusesMemory,
      fillCache,
      readsHeads,
      isLazy,
      gaps,
      changes,
    }: ShownState,
    closed: (iterator: MergingIterator) => void,
  ) {
    this.#range = range;
    this.#view = view;
    this.#showsDeletions = showsDeletions;
    this.#closed = closed;
    if (reusesMemory) this.#memory = new ScanMemory();
    const deletedAfter = gaps === undefined ? 0 : sequence;
    this.#cursors = view.cursors(
      sequence,
      { memoryFor: this.#memory?.take, fillCache, readsHeads, isLazy },
      deletedAfter,
    );
    for (const { deletedMax } of view.runs)
      if (deletedMax <= deletedAfter) this.#leftOutSince = Math.max(this.#leftOutSince, deletedMax);
    this.#gaps = gaps;
    this.#moment = { changes, sequence };
  }

  /** Whether the iterator is positioned on a key. */
  valid(): boolean {
    return this.#current !== undefined;
  }

  /**
   * Returns the read error that a seek, `next` or `prev` has thrown, or undefined. After such an error the iterator is
   * invalid until a seek succeeds, so it never skips corrupt data silently.
   */
  status(): KvraftError | undefined {
    return this.#failure;
  }

  /** Moves to the first key. */
  seekToFirst(): void {
    const start = this.#range?.start;
    if (start !== undefined) return this.seek(start);
    this.#seekAll(1, (cursor) => cursor.seekToFirst());
  }

  /** Moves to the last key. */
  seekToLast(): void {
    const end = this.#range?.end;
    this.#seekAll(-1, (cursor) => (end === undefined ? cursor.seekToLast() : cursor.seekBefore(end)));
  }

  /** Moves to the first key at or after `target`. */
  seek(target: Bytes): void {
    const start = this.#range?.start;
    const first = start !== undefined && compareBytes(target, start) < 0 ? start : target;
    this.#seekAll(1, (cursor) => cursor.seek(first, this.#range?.end));
  }

  /** Moves to the last key before `target`. */
  seekBefore(target: Bytes): void {
    const end = this.#range?.end;
    const last = end !== undefined && compareBytes(target, end) > 0 ? end : target;
    this.#seekAll(-1, (cursor) => cursor.seekBefore(last));
  }

  /**
   * Moves to the next key; after the last key the iterator is invalid. Requires valid(), as do `prev`, `key` and
   * `value`.
   */
  next(): void {
    this.#move(1);
  }

  /** Moves to the previous key; before the first key the iterator is invalid. */
  prev(): void {
    this.#move(-1);
  }

  /** The current key. The caller may keep it and must not change its bytes. */
  key(): Bytes {
    return this.#validCursor().key;
  }

  /** Grows by one for each row that a search for gaps passes, which one step of any iterator may start. */
  get surveyed(): number {
    return this.#gaps?.surveyed ?? 0;
  }

  /** Same as `this.key().length`, but without allocating. */
  keyBytes(): number {
    const { keyStart, keyEnd } = this.#validCursor().keyPlace;
    return keyEnd - keyStart;
  }

  /** Same as `compareBytes(this.key(), key)`, but without allocating. */
  compareKey(key: Bytes): number {
    return this.#validCursor().compareKey(key);
  }

  /**
   * Whether the current key is deleted, or does not exist yet in the state that this iterator reads. Always false without
   * the option `showsDeletions`.
   */
  isDeleted(): boolean {
    return this.#validCursor().isTombstone();
  }

  /**
   * Whether the current key was written after the state that this iterator reads. Requires a move forward. With
   * `showsDeletions` the iterator stops at every such key, whatever merges have removed and whichever gaps are known.
   */
  hasNewer(): boolean {
    this.#validCursor();
    for (let at = 0; at < this.#holderCount; at++) if (this.#holders[at]!.hasNewer) return true;
    return false;
  }

  /** Returns a sequence number by which all keys were deleted that it has passed without a stop since the last call. */
  takeJumpedSince(): number {
    const since = this.#jumpedSince;
    this.#jumpedSince = 0;
    return Math.max(since, this.#leftOutSince);
  }

  /** The current value. The caller may keep it and must not change its bytes. */
  value(): Bytes {
    return this.#validCursor().value();
  }

  /**
   * The current value with its metadata, as `Store.getRecord` returns it. The caller may keep it and must not change
   * its bytes. Requires a key that is not deleted.
   */
  record(): StoreRecord {
    const value = this.value();
    const row = this.row();
    return withLifetime({ value, created: row.created, modified: row.modified, count: row.count }, row);
  }

  /**
   * Returns the current row (possibly a deletion) in a reused object, so that long scans avoid allocations. The row is
   * valid until the next call on the iterator or the next change of the store.
   */
  row(): ShownRow {
    const current = this.#validCursor();
    const row = this.#row;
    current.readRow(row);
    if (current.isBlind) row.isDeleted = true;
    if (this.#holderCount > 1 && !row.isDeleted) this.#foldOlder(current, row);
    return row;
  }

  /** Releases the memory and the files that the iterator uses. Calling it again does nothing. */
  close(): void {
    if (this.#cursors === undefined) return;
    this.#cursors = undefined;
    this.#current = undefined;
    this.#view.release();
    this.#memory?.release();
    this.#closed(this);
  }

  /** Completes `created` and `count` with the older layers, because each layer may know only a part of the key's history. */
  #foldOlder(current: Cursor, row: ShownRow): void {
    const older = this.#older;
    for (let at = this.#holders.indexOf(current) + 1; at < this.#holderCount && !row.isComplete; at++) {
      const cursor = this.#holders[at]!;
      cursor.readLife(older);
      older.sequence = cursor.sequence;
      older.isTombstone = cursor.isTombstone();
      ({ created: row.created, count: row.count, isComplete: row.isComplete } = foldLife(row, older));
    }
  }

  #seekAll(direction: 1 | -1, seek: (cursor: Cursor) => void): void {
    const cursors = this.#openCursors();
    this.#failure = undefined;
    this.#firstTombstone = undefined;
    try {
      for (const cursor of cursors) seek(cursor);
      this.#findShownKey(direction);
    } catch (error) {
      this.#fail(error);
    }
  }

  #move(direction: 1 | -1): void {
    const current = this.#validCursor();
    try {
      if (direction === this.#direction) this.#step(current, direction);
      else this.#turn(current, direction);
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * Makes the iterator invalid, and rethrows. After a failed move, only some of the cursors may have moved. If the iterator
   * continued, it could return outdated values.
   */
  #fail(error: unknown): never {
    this.#current = undefined;
    if (error instanceof KvraftError) this.#failure = error;
    throw error;
  }

  #turn(current: Cursor, direction: 1 | -1): void {
    const { key } = current;
    this.#firstTombstone = undefined;
    for (const cursor of this.#openCursors()) {
      if (cursor === current) continue;
      if (direction === 1) cursor.seekAfter(key);
      else cursor.seekBefore(key);
    }
    this.#advance(current, direction);
    this.#findShownKey(direction);
  }

  #step(current: Cursor, direction: 1 | -1): void {
    if (this.#holderCount === 1) this.#advance(current, direction);
    else this.#leave(direction);
    const other = this.#runnerUp;
    if (
      this.#holderCount === 1 &&
      current.isValid &&
      (other === undefined || compareKeys(current, other) * direction < 0)
    ) {
      if (this.#isOutside(current)) return this.#end();
      if (this.#stopsAt(current, direction)) return;
    }
    this.#findShownKey(direction);
  }

  /** Returns whether the key of `current` is shown. If not, moves the cursors beyond it, or beyond its whole gap. */
  #stopsAt(current: Cursor, direction: 1 | -1): boolean {
    if (!current.isTombstone()) {
      this.#firstTombstone = undefined;
      return true;
    }
    const gap = this.#gapAround(current);
    if (!current.isBlind) this.tombstones += gap === undefined ? 1 : tombstonesBeforeJump;
    if (gap === undefined) {
      if (!this.#showsDeletions) this.#leave(direction);
      return this.#showsDeletions;
    }
    this.#jumpedSince = Math.max(this.#jumpedSince, gap.since);
    for (const cursor of this.#openCursors()) {
      if (!cursor.isValid) continue;
      if (direction === 1 && cursor.compareKey(gap.end) < 0) cursor.seek(gap.end, this.#range?.end);
      else if (direction === -1 && cursor.compareKey(gap.start) >= 0) cursor.seekBefore(gap.start);
    }
    return false;
  }

  #gapAround(tombstone: Cursor): Gap | undefined {
    // Do not look for a gap at a key that was written after this iterator's snapshot: no usable gap contains it.
    if (this.#gaps === undefined || tombstone.isBlind) {
      this.#firstTombstone = undefined;
      return undefined;
    }
    if (this.#firstTombstone === undefined) {
      this.#firstTombstone = tombstone.key;
      this.#untilJump = tombstonesBeforeJump;
      this.#vainLooks = 0;
    }
    if (--this.#untilJump > 0) return undefined;
    const gap = this.#gaps.around(this.#firstTombstone, tombstone.key, this.#moment);
    this.#vainLooks = gap === undefined ? this.#vainLooks + 1 : 0;
    this.#untilJump = tombstonesBeforeJump * 2 ** this.#vainLooks;
    // No gap was found, perhaps because the first deleted key was put again. Start the next search from this tombstone.
    if (gap === undefined) this.#firstTombstone = tombstone.key;
    return gap;
  }

  /**
   * Moves the iterator to the smallest key that any cursor is on, or to the largest if `direction` is -1. Skips deleted
   * keys unless `#showsDeletions` is set. The caller must have positioned the cursors.
   */
  #findShownKey(direction: 1 | -1): void {
    this.#direction = direction;
    for (;;) {
      const nearest = this.#nearest(direction);
      this.#current = nearest;
      if (nearest === undefined) return;
      if (this.#isOutside(nearest)) return this.#end();
      if (this.#stopsAt(nearest, direction)) return;
    }
  }

  #isOutside(cursor: Cursor): boolean {
    const range = this.#range;
    if (range === undefined) return false;
    const { start, end } = range;
    // Each seek stays within the range, so the iterator can leave it only in its direction.
    if (this.#direction === -1) return cursor.compareKey(start) < 0;
    return end !== undefined && cursor.compareKey(end) >= 0;
  }

  /** Makes the iterator invalid. Called when it moves outside its key range. */
  #end(): void {
    this.#current = undefined;
  }

  /**
   * Returns the cursor with the smallest key, or with the largest if `direction` is -1. On a tie, prefers the newest
   * memtable or run that has a visible version of the key.
   */
  #nearest(direction: 1 | -1): Cursor | undefined {
    let nearest: Cursor | undefined;
    let runnerUp: Cursor | undefined;
    let count = 0;
    for (const cursor of this.#openCursors()) {
      if (!cursor.isValid) continue;
      const order = nearest === undefined ? -1 : compareKeys(cursor, nearest) * direction;
      if (order < 0) [runnerUp, count] = [nearest, 0];
      if (order <= 0) {
        this.#holders[count++] = cursor;
        if (count === 1 || nearest!.isBlind) nearest = cursor;
      } else if (runnerUp === undefined || compareKeys(cursor, runnerUp) * direction < 0) runnerUp = cursor;
    }
    this.#runnerUp = runnerUp;
    this.#holderCount = count;
    return nearest;
  }

  /** Moves every cursor that is on the current key one key further in `direction`. */
  #leave(direction: 1 | -1): void {
    const holders = this.#holders;
    // Count hidden rows towards a merge, unless the key has changed since the snapshot: a merge would slow down that read.
    const mayGain = this.#holderCount > 1 && !(direction === 1 && holders[0]!.hasNewer);
    for (let at = 0; at < this.#holderCount; at++) {
      const isBelowRun = mayGain && at > 0 && holders[at - 1]!.noteHidden !== undefined;
      if (isBelowRun) holders[at]!.noteHidden?.();
      this.#advance(holders[at]!, direction);
    }
  }

  #advance(cursor: Cursor, direction: 1 | -1): void {
    if (direction === 1) cursor.next();
    else cursor.prev();
  }

  #validCursor(): Cursor {
    const current = this.#current;
    if (current === undefined) this.#openCursors();
    assert(current !== undefined, "only a valid iterator is moved or read");
    return current;
  }

  #openCursors(): readonly Cursor[] {
    if (this.#cursors === undefined)
      throw new KvraftError(
        "CLOSED",
        "Cannot use the iterator: the iterator or its database was closed; open a new iterator",
      );
    return this.#cursors;
  }
}

function compareKeys({ keyPlace: a }: Cursor, { keyPlace: b }: Cursor): number {
  return compareRanges(a.bytes, a.keyStart, a.keyEnd, b.bytes, b.keyStart, b.keyEnd);
}

import { assert } from "../lib/assert.ts";
import { type Bytes, compareBytes, copyBetween, emptyBytes, successorOf } from "../lib/bytes.ts";
import { ColdRead } from "../lib/cold-read.ts";
import { isOneKey, type KeyRange } from "../wire/key-range.ts";
import { userKey, userKeysEnd } from "./keys.ts";
import type { AtSequence, StateStore, StoredRow, StoreIterator } from "./state-store.ts";

/** The limits for one slice of a read, such as a page. They are soft: every slice visits at least one key. */
export interface SliceLimits {
  /** Only a page with a single record may be larger. */
  readonly bytesMax: number;
  /** Polled every few keys. Return false to end the slice. */
  readonly hasTime: () => boolean;
  /** The most keys and tombstones to visit, if that differs from the usual number. */
  readonly visitsMax?: number;
}

/** `full` means that a further row waits for room, and `paused` that the slice has reached its limits. */
export type ScanProgress = "done" | "full" | "paused";

/** Takes the live rows of a scan in their order. */
export interface ScanSink {
  /** Whether the sink uses the rows' values. If false, a row may have only the length of its value. */
  readonly needsValues: boolean;
  /** The bytes that it has handled so far. Their growth counts towards `SliceLimits.bytesMax`. */
  readonly bytes: number;
  /** Whether it wants no further row. Asked after each row. */
  readonly hasEnough: boolean;
  /** Returns false if the row must wait for the next slice. The row is valid only during the call. */
  take(row: StoredRow): boolean;
}

type ScannedStore = Pick<StateStore, "newIterator" | "countSome">;

/** A slice visits at most this many keys and tombstones, even if time stands still, as in the simulator. */
const visitsMax = 4096;
const visitsPerCheck = 32;
/** One call of `countSome` is as much work as this many visits. */
const visitsPerCount = 256;
const largeBytes = 32 * 1024;
/** An iterator frees its buffers only when it is closed, so it is not kept beyond this many visits. */
const keptVisitsMax = 64;

/**
 * Goes through a range of keys in slices, for pages, queries, counts and the search for overdue keys. Its methods throw as
 * the store does. After a ColdRead, the next call goes on behind the last row that is done.
 */
export class RangeScan {
  /** The number of live keys that it has passed. */
  count = 0;
  hasMoved = false;
  /** Whether it keeps its iterator at a large row between slices, to read those blocks once. It then needs `close`. */
  mayKeepIterator = false;
  readonly #store: ScannedStore;
  readonly #at: AtSequence;
  readonly #isReverse: boolean;
  /**
   * Whether the range is a single key. If so, the scan skips the step to the next key, which may read a block in each run.
   */
  readonly #isOneKey: boolean;
  /** The part of the range that is left, in keys of the store. */
  #start: Bytes;
  #end: Bytes;
  #kept: StoreIterator | undefined;
  #keptVisits = 0;

  constructor(store: ScannedStore, { start, end }: KeyRange, isReverse: boolean, at: AtSequence = {}) {
    this.#store = store;
    this.#at = at;
    this.#isReverse = isReverse;
    this.#isOneKey = isOneKey({ start, end });
    this.#start = userKey(start);
    this.#end = end === undefined ? userKeysEnd : userKey(end);
  }

  get isAtEnd(): boolean {
    return compareBytes(this.#start, this.#end) >= 0;
  }

  /** The keys that are left. */
  get rest(): KeyRange {
    return {
      start: this.#start.subarray(1),
      end: this.#end === userKeysEnd ? undefined : this.#end.subarray(1),
    };
  }

  /** Runs one slice. It is done at the end of the range, or when the sink has enough. */
  advance(sink: ScanSink, limits: SliceLimits): ScanProgress {
    if (this.isAtEnd) return "done";
    const { needsValues, bytes: bytesBefore } = sink;
    const isReverse = this.#isReverse;
    const kept = this.#kept;
    const iterator = kept ?? openIterator(this.#store, this.#at, needsValues);
    this.#kept = undefined;
    // The key of the last row that is done. The iterator reuses its row, and keeps the bytes until it is closed.
    let [bytes, keyStart, keyEnd] = [emptyBytes, 0, 0];
    try {
      if (kept === undefined) this.#seek(iterator);
      for (let visits = 0; iterator.valid(); isReverse ? iterator.prev() : iterator.next()) {
        if (isReverse ? iterator.compareKey(this.#start) < 0 : iterator.compareKey(this.#end) >= 0) break;
        const row = iterator.row();
        const hasTime = mayVisit(visits++, sink.bytes - bytesBefore, limits);
        if (!hasTime || (!row.isDeleted && !sink.take(row))) {
          this.#stopAt(row);
          if (this.mayKeepIterator && needsValues && row.valueBytes >= largeBytes)
            this.#keep(iterator, visits);
          return hasTime ? "full" : "paused";
        }
        if (!row.isDeleted) this.count++;
        ({ bytes, keyStart, keyEnd } = row);
        if (!sink.hasEnough && !this.#isOneKey) continue;
        this.#pass(bytes.subarray(keyStart, keyEnd));
        return "done";
      }
      this.#start = this.#end;
      return "done";
    } catch (error) {
      if (bytes !== emptyBytes) this.#pass(bytes.subarray(keyStart, keyEnd));
      throw error;
    } finally {
      if (this.#kept === undefined) iterator.close();
    }
  }

  /** Runs one slice that only adds to `count`. It is faster than a sink, because the store remembers counts. */
  countRest(limits: SliceLimits): ScanProgress {
    for (let visits = 0; !this.isAtEnd; visits += visitsPerCount) {
      if (!mayVisit(visits, 0, limits)) return "paused";
      assert(this.#kept === undefined, "a count leaves no iterator behind its place");
      const { count, end } = this.#store.countSome({ start: this.#start, end: this.#end }, this.#at);
      this.count += count;
      this.#start = end;
      this.hasMoved = true;
    }
    return "done";
  }

  close(): void {
    this.#kept?.close();
    this.#kept = undefined;
  }

  #seek(iterator: StoreIterator): void {
    this.#keptVisits = 0;
    if (this.#isReverse) iterator.seekBefore(this.#end);
    else iterator.seek(this.#start);
  }

  #keep(iterator: StoreIterator, visits: number): void {
    this.#keptVisits += visits;
    if (this.#keptVisits < keptVisitsMax) this.#kept = iterator;
  }

  #stopAt({ bytes, keyStart, keyEnd }: StoredRow): void {
    if (this.#isReverse) this.#end = successorOf(bytes.subarray(keyStart, keyEnd));
    else this.#start = copyBetween(bytes, keyStart, keyEnd);
  }

  #pass(key: Bytes): void {
    this.hasMoved = true;
    if (this.#isReverse) this.#end = copyBetween(key, 0, key.length);
    else this.#start = successorOf(key);
  }
}

/** The iterator stops at tombstones, so that no step takes long. Its rows are valid until it is closed. */
export function openIterator(store: ScannedStore, at: AtSequence, needsValues: boolean): StoreIterator {
  return store.newIterator({
    showsDeletions: true,
    reusesMemory: true,
    isLazy: true,
    readsHeads: !needsValues,
    ...at,
  });
}

/** Whether a slice may visit another key, after `visits` keys and `bytes`. */
export function mayVisit(visits: number, bytes: number, limits: SliceLimits): boolean {
  if (visits === 0) return true;
  if (visits >= (limits.visitsMax ?? visitsMax) || bytes >= limits.bytesMax) return false;
  return visits % visitsPerCheck !== 0 || limits.hasTime();
}

/** A read that would wait for the disk ends a slice that has got somewhere. Any other error is thrown again. */
export function endsSlice(error: unknown, hasGotSomewhere: boolean): void {
  if (!(error instanceof ColdRead && hasGotSomewhere)) throw error;
}

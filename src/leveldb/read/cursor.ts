import type { Bytes } from "../../lib/bytes.ts";
import type { MutableLife } from "../record.ts";
import type { ShownRow } from "./shown-row.ts";

/** A key within a larger buffer. */
export interface KeyPlace {
  bytes: Bytes;
  keyStart: number;
  keyEnd: number;
}

/**
 * Iterates over the keys of one memtable or one run, giving the newest version of each key as of the reader's snapshot. It
 * does not skip tombstones, because `MergingIterator` needs them to hide the values in older runs.
 *
 * It also does not skip a key whose versions are all newer than the snapshot. Instead, it sets `isBlind` at such a key.
 * There may be millions of such keys, and skipping them in one call could take seconds.
 */
export interface Cursor {
  /** Whether the cursor is on a key. If false, the caller may seek, but must not step, read the key, or read the value. */
  readonly isValid: boolean;
  /** Whether all versions of the current key are newer than the reader's snapshot. `isTombstone` is then true, too. */
  readonly isBlind: boolean;
  /** Whether the current key has a version that is newer than the snapshot. Only valid after a move forward. */
  readonly hasNewer: boolean;
  /** The current key. */
  readonly key: Bytes;
  /** Where the current key lies, for comparisons that allocate nothing. The object is always the same. */
  readonly keyPlace: Readonly<KeyPlace>;
  /** The sequence number of the version at the cursor. */
  readonly sequence: number;
  isTombstone(): boolean;
  value(): Bytes;
  /** Same as `compareBytes(this.key, key)`, but without allocating. */
  compareKey(key: Bytes): number;
  /**
   * Makes `row` point to the cursor's current key and version, without copying their bytes. `row` is valid until the cursor
   * moves or the store changes.
   */
  readRow(row: ShownRow): void;
  /** Fills `life` with the current version's metadata: when the key was created, and how many versions it has had. */
  readLife(life: MutableLife): void;
  /** Moves to the next older version of the same key. If there is none, returns false, and the next call must be a seek. */
  nextVersion(): boolean;
  /** Tells a cursor of a run that a newer run hides its row. */
  noteHidden?(): void;
  next(): void;
  prev(): void;
  seekToFirst(): void;
  seekToLast(): void;
  /**
   * Moves to the first key at or after `target`. `end` is a hint that the caller needs only keys before `end`. If there is
   * no key in [target, end), the cursor may become invalid instead, which can save a block read.
   */
  seek(target: Bytes, end?: Bytes): void;
  /** Moves to the first key after `target`. */
  seekAfter(target: Bytes): void;
  /** Moves to the last key before `target`. */
  seekBefore(target: Bytes): void;
}

/** A cursor over a memtable, or over one section of a run. */
export interface RowCursor extends Cursor {
  /** Moves to the next stored version of any key, even one above the snapshot. Requires no write since the last seek. */
  nextRow(): void;
}

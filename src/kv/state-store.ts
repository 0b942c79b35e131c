import type { StoreSnapshot } from "../leveldb/options.ts";
import type { Gap } from "../leveldb/read/gaps.ts";
import type { Counted } from "../leveldb/read/key-counter.ts";
import type { StoredVersion } from "../leveldb/read/key-versions.ts";
import type { Span } from "../leveldb/read/span-list.ts";
import type { KeyHead, WholeHead } from "../leveldb/record.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { ColdRead } from "../lib/cold-read.ts";
import type { Lifetime, StoreRecord } from "../lib/store-record.ts";

/** The methods of `Store` that the state machine uses. Its sequence numbers serve as the database's revisions. */
export interface StateStore {
  get(key: Bytes, options?: AtSequence): Bytes | undefined;
  getRecord(key: Bytes, options?: AtSequence): StoreRecord | undefined;
  getHead(key: Bytes): KeyHead | undefined;
  getWholeHead(key: Bytes, options?: AtSequence): WholeHead | undefined;
  countSome(span: Span, options?: AtSequence): Counted;
  withoutBlocking<Given, Found>(read: (given: Given) => Found, given: Given): Found | ColdRead;
  getSnapshot(): StoreSnapshot;
  releaseSnapshot(snapshot: StoreSnapshot): void;
  readonly historyFloor: number;
  /** Whether the memtable is full, so that a large command should pause for a spill. */
  readonly isAtLimit?: boolean;
  keepHeads(): void;
  splitFiles(): void;
  readonly gaps: readonly Gap[];
  addGap(gap: Gap): void;
  /** Returns the versions of a key that the store still has, newest first. */
  versions(key: Bytes, options?: AtSequence): Iterable<StoredVersion>;
  put(key: Bytes, value: Bytes, sequence: number, lifetime?: Lifetime): void;
  delete(key: Bytes, sequence: number): void;
  /** Allows the store to discard the history before `sequence`. Ignored if an earlier call passed a higher number. */
  raiseHistoryFloor(sequence: number): void;
  /** With `showsDeletions` the iterator also visits deleted keys. Otherwise it skips them. */
  newIterator(options?: AtSequence & StoreIteratorOptions): StoreIterator;
}

export type ReadStore = Pick<StateStore, "getRecord" | "getHead" | "getWholeHead" | "newIterator">;

/** Set `sequence` to a revision to read the store as it was at that revision. Omit it to read the present state. */
export interface AtSequence {
  readonly sequence?: number;
  readonly snapshot?: StoreSnapshot;
}

export interface StoreIteratorOptions {
  readonly showsDeletions?: boolean;
  readonly readsHeads?: boolean;
  readonly isLazy?: boolean;
  /** A hint that the caller needs only the keys in [start, end). The iterator may still return other keys. */
  readonly range?: { readonly start: Bytes; readonly end: Bytes };
  /** Recycles buffers to speed up long scans. The returned keys and values become invalid when the iterator is closed. */
  readonly reusesMemory?: boolean;
}

export interface StoreIterator {
  /** See `MergingIterator.surveyed`. */
  readonly surveyed?: number;
  valid(): boolean;
  seek(target: Bytes): void;
  seekBefore(target: Bytes): void;
  next(): void;
  prev(): void;
  key(): Bytes;
  compareKey(key: Bytes): number;
  isDeleted(): boolean;
  /** Whether the current key was written after the revision that is read. */
  hasNewer(): boolean;
  /** Returns the revision of the newest deletion that it has passed without a stop since the last call, or 0. */
  takeJumpedSince(): number;
  value(): Bytes;
  /** Returns the current key's value and metadata. The iterator must not be on a deleted key. */
  record(): StoreRecord;
  /** Returns the current row without copying it. It is valid until the iterator is used again or the store changes. */
  row(): StoredRow;
  close(): void;
}

/** A key with its record or tombstone. `bytes` contains the key and the value at the given offsets. */
export interface StoredRow extends Omit<StoreRecord, "value"> {
  readonly bytes: Bytes;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly isDeleted: boolean;
  readonly valueStart: number;
  readonly valueEnd: number;
  /** The length of the value, also in a read of heads. */
  readonly valueBytes: number;
  /** Compares this row's key with `key`, as `compareBytes` does. */
  compareKey(key: Bytes): number;
}

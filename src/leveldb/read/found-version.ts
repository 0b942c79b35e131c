import { type Bytes, copyBetween } from "../../lib/bytes.ts";
import { hashKey } from "../key-hash.ts";
import type { Memtable } from "../memtable/memtable.ts";
import { foldLife, type KeyRecord, type Life, readStored, valueOfRecord, withLifetime } from "../record.ts";
import type { RowPointer } from "../run/block.ts";
import type { Run } from "../run/run.ts";
import { keptBytes } from "../run/table.ts";
import { ShownRow } from "./shown-row.ts";

/** A version of a key that was found in a memtable or a run. */
export interface FoundVersion {
  readonly sequence: number;
  /** The encoded value with its metadata, or a tombstone. record.ts describes the bytes. */
  readonly record: Bytes;
}

/** Returns the value of a version; undefined if there is no version, or if it is a tombstone. */
export function valueIn(version: FoundVersion | undefined): Bytes | undefined {
  if (version === undefined) return undefined;
  const { record } = version;
  if (record.length > copiedBytesMax) return valueOfRecord(record);
  readStored(record, 0, record.length, place);
  return place.isDeleted ? undefined : copyBetween(record, place.valueStart, place.valueEnd);
}

/**
 * If a record has at most this many bytes, a read returns a copy of its value instead of a view (`subarray`). For such small
 * arrays, the JavaScript engine needs less time to copy than to create a view.
 */
const copiedBytesMax = 1000;
const place = new ShownRow();

/**
 * Returns a key's current value and metadata, or undefined if the key is missing or deleted. `newestFirst` yields the key's
 * newest version from each memtable and run. Reads older versions only as far as needed to compute `created` and `count`.
 */
export function recordIn(newestFirst: Iterable<FoundVersion>): KeyRecord | undefined {
  let newest: { -readonly [Field in keyof KeyRecord]: KeyRecord[Field] } | undefined;
  let life: Life | undefined;
  for (const version of newestFirst) {
    const { sequence, record } = version;
    readStored(record, 0, record.length, place);
    const { created, count, isComplete, isDeleted: isTombstone } = place;
    if (newest === undefined && isTombstone) return undefined;
    newest ??= withLifetime({ value: valueIn(version)!, created, modified: sequence, count }, place);
    const own = { created, count, isComplete, isTombstone, sequence };
    life = life === undefined ? own : foldLife(life, own);
    newest.created = life.created;
    newest.count = life.count;
    if (life.isComplete) break;
  }
  return newest;
}

/**
 * Returns the newest version of `key` in a memtable; undefined if there is none. Ignores versions with a sequence number
 * above `sequence`. `stamp` is a result of `Memtable.pin`: versions written after that call are ignored too.
 */
export function versionIn(
  memtable: Memtable,
  key: Bytes,
  stamp?: number,
  sequence?: number,
): FoundVersion | undefined {
  const address = memtable.find(key, stamp, sequence);
  if (address === -1) return undefined;
  return { sequence: memtable.memory.sequence(address), record: memtable.record(address) };
}

/** The memtables that wait for their flush, newest first. */
type Sealed = readonly { readonly memtable: Memtable }[];

/** Looks up `key` in the sealed (immutable) memtables, and then in `runs`, which must be ordered newest first. */
export function valueBelow(sealed: Sealed, runs: readonly Run[], key: Bytes): Bytes | undefined {
  for (const { memtable } of sealed) {
    const address = memtable.find(key);
    if (address !== -1) return memtable.memory.value(address);
  }
  const row = newestRowIn(runs, key);
  if (row === undefined) return undefined;
  readStored(row.bytes, row.keyEnd, row.recordEnd, place);
  return place.isDeleted ? undefined : keptBytes(row, place.valueStart);
}

/** Returns the row of `key` from the first run that has one. The row is valid only until the next read of a run. */
function newestRowIn(runs: readonly Run[], key: Bytes): RowPointer | undefined {
  const hash = hashKey(key);
  for (const run of runs) {
    const row = run.find(key, hash);
    if (row !== undefined) return row;
  }
  return undefined;
}

/** Searches `runs` in order. From each run, yields the newest version of `key` at or below `sequence`, if there is one. */
export function* versionsIn(
  runs: readonly Run[],
  key: Bytes,
  sequence: number,
  fillCache = true,
): IterableIterator<FoundVersion> {
  const hash = hashKey(key);
  for (const run of runs) {
    const version = run.get(key, hash, sequence, fillCache);
    if (version !== undefined) yield version;
  }
}

/** A key's expiry time (ms since 1970) and value size. For a missing key, `expires` is undefined and `valueBytes` is 0. */
export interface FoundExpiry {
  readonly expires: number | undefined;
  readonly valueBytes: number;
}

/** Looks up the expiry time and value length of `key`. `runs` must be ordered newest first. */
export function expiryIn(active: Memtable, sealed: Sealed, runs: readonly Run[], key: Bytes): FoundExpiry {
  const row = new ShownRow();
  let memtable = active;
  let address = memtable.find(key);
  for (let at = 0; address === -1 && at < sealed.length; at++) {
    memtable = sealed[at]!.memtable;
    address = memtable.find(key);
  }
  if (address !== -1) memtable.memory.readRow(address, row);
  else {
    const found = newestRowIn(runs, key);
    if (found !== undefined) readStored(found.bytes, found.keyEnd, found.recordEnd, row);
  }
  return { expires: row.expires, valueBytes: row.valueEnd - row.valueStart };
}

/**
 * A record is what the store keeps for one version of a key: its value and metadata, encoded as follows.
 *
 *     record  = format:u8 flags:u8 [created:varint count:varint] [lease:8 bytes] [expires:varint] value
 *     format  = 1
 *     flags   = 1 tombstone | 2 complete | 4 lease is present | 8 expires is present
 *     value   = the rest of the bytes; a tombstone has none
 *
 * `created` is the sequence number at which the key was created, and `count` is the number of its versions since then. A
 * tombstone (a deletion) has neither field, and is always `01 03`. Example: `01 00 AC 02 01 68 69` has `created` 300,
 * `count` 1 and the value "hi".
 *
 * A put does not look up the key's older versions on disk. So `created` and `count` may at first be **partial**: they cover
 * only the puts in the same memtable, although older memtables or table files may contain earlier puts. A record is
 * **complete** when these fields cover all puts since the key was created. Merges and `Store.getRecord` compute the
 * complete values by combining the key's records (`foldLife`).
 */

import { type Bytes, copyRange, emptyBytes, fromHex } from "../lib/bytes.ts";
import { ByteReader, DecodeError } from "../lib/codec.ts";
import type { Lifetime, StoreRecord } from "../lib/store-record.ts";
import { varintLength, writeVarint } from "../lib/varint.ts";

/** What a key's newest version tells by itself, without its value and without its older versions. */
export interface KeyHead extends Lifetime {
  readonly modified: number;
  readonly valueBytes: number;
}

/** A record with only the length of its value. */
export interface WholeHead extends KeyHead, Pick<StoreRecord, "created" | "count"> {}

/**
 * A decoded record: the value and metadata of one version of a key, as one memtable or run stores them. The version's
 * sequence number is stored beside the record, not in it.
 */
export interface StoredRecord extends Omit<StoreRecord, "modified"> {
  readonly isTombstone: boolean;
  /**
   * Whether `created` and `count` are known to be exact. If false, an older memtable or run may hold earlier puts of the key
   * that they do not include. Always true for a tombstone.
   */
  readonly isComplete: boolean;
  /**
   * The sequence number of the put that created the key; 0 for a tombstone. If `isComplete` is false, the true number may be
   * lower, because an older memtable or run may hold earlier puts of the key.
   */
  readonly created: number;
  /**
   * The number of versions of the key since `created`, including this one. It is 0 for a tombstone. Several puts with the
   * same sequence number count as one version.
   */
  readonly count: number;
}

/**
 * Says when a key was created and how many versions it has had. `created` is the sequence number of the first put, or of
 * the first put after a deletion. `count` is the number of versions since then. If `isComplete` is false, both may be
 * wrong: older memtables or runs may hold earlier puts of the key.
 */
export interface Generation {
  readonly created: number;
  readonly count: number;
  readonly isComplete: boolean;
}

/**
 * A `Generation` (a key's creation sequence number and version count) with writable fields. A scan reuses one such object
 * to avoid allocations.
 */
export type MutableLife = { -readonly [Field in keyof Generation]: Generation[Field] };

const recordFormat = 1;
const tombstoneFlag = 1;
const completeFlag = 2;
const leaseFlag = 4;
const expiryFlag = 8;
const allFlags = 15;
const headerBytes = 2;
export const leaseBytes = 8;

export const tombstoneRecord: Bytes = new Uint8Array([recordFormat, tombstoneFlag | completeFlag]);

export function encodeRecord(record: StoredRecord): Bytes {
  if (record.isTombstone) return tombstoneRecord;
  const valueAt = putHeaderBytes(record, record);
  const bytes = new Uint8Array(valueAt + record.value.length);
  writePutHeader(bytes, 0, record, record);
  bytes.set(record.value, valueAt);
  return bytes;
}

/**
 * Returns the size of the header that `writePutHeader` writes, in bytes. The header is the part of a put's record
 * before the value.
 */
export function putHeaderBytes(life: Generation, lifetime?: Lifetime): number {
  const bytes = headerBytes + varintLength(life.created) + varintLength(life.count);
  if (lifetime === undefined) return bytes;
  const { lease, expires } = lifetime;
  return bytes + (lease === undefined ? 0 : leaseBytes) + (expires === undefined ? 0 : varintLength(expires));
}

/**
 * Writes the header of a put's record at `offset`. The caller completes the record by writing the value after the header.
 */
export function writePutHeader(target: Bytes, offset: number, life: Generation, lifetime?: Lifetime): void {
  target[offset] = recordFormat;
  target[offset + 1] = life.isComplete ? completeFlag : 0;
  const next = writeVarint(target, offset + headerBytes, life.created);
  let at = writeVarint(target, next, life.count);
  if (lifetime?.lease !== undefined) {
    target[offset + 1]! |= leaseFlag;
    target.set(fromHex(lifetime.lease)!, at);
    at += leaseBytes;
  }
  if (lifetime?.expires !== undefined) {
    target[offset + 1]! |= expiryFlag;
    writeVarint(target, at, lifetime.expires);
  }
}

/** Decodes a record. The value is a view of `bytes`. Throws DecodeError if `bytes` is not a record. */
export function decodeRecord(bytes: Bytes): StoredRecord {
  const flags = checkedFlags(bytes, 0, bytes.length);
  const isTombstone = (flags & tombstoneFlag) !== 0;
  const reader = new ByteReader(bytes, headerBytes);
  const created = isTombstone ? 0 : reader.varint();
  const count = isTombstone ? 0 : reader.varint();
  const lease = (flags & leaseFlag) === 0 ? undefined : reader.id();
  const expires = (flags & expiryFlag) === 0 ? undefined : reader.varint();
  if (isTombstone) reader.end();
  return {
    isTombstone,
    isComplete: (flags & completeFlag) !== 0,
    created,
    count,
    lease,
    expires,
    value: isTombstone ? emptyBytes : reader.rest(),
  };
}

/**
 * Whether the encoded record at [start, end) of `bytes` is a tombstone. Throws DecodeError if the format or the flags
 * are unknown.
 */
export function isTombstoneRecord(bytes: Bytes, start = 0, end = bytes.length): boolean {
  return (checkedFlags(bytes, start, end) & tombstoneFlag) !== 0;
}

/** Whether the record at `offset` is a tombstone. Requires a valid record. */
export function isTombstoneAt(bytes: Bytes, offset: number): boolean {
  return (bytes[offset + 1]! & tombstoneFlag) !== 0;
}

export function isCompleteAt(bytes: Bytes, offset: number): boolean {
  return (bytes[offset + 1]! & completeFlag) !== 0;
}

/**
 * Returns the value of an encoded record as a view of `bytes`, or undefined for a tombstone. Throws DecodeError if the
 * header of the record is corrupt.
 */
export function valueOfRecord(bytes: Bytes): Bytes | undefined {
  return valueBetween(bytes, 0, bytes.length);
}

/**
 * Returns a view of the value in an encoded record, which is at [start, end) of `bytes`; undefined for a tombstone.
 * Allocates only the view, so that scans cause little garbage collection. Throws DecodeError if the header of the record
 * is corrupt.
 */
export function valueBetween(bytes: Bytes, start: number, end: number): Bytes | undefined {
  const flags = checkedFlags(bytes, start, end);
  if ((flags & tombstoneFlag) !== 0) return undefined;
  const valueAt = valueStart(bytes, start);
  if (valueAt > end) throw new DecodeError("a record ends inside its header");
  return bytes.subarray(valueAt, end);
}

/**
 * Decodes the record at [start, end) of `bytes`, and copies its fields `created`, `count` and `isComplete` into `life`.
 * `created` and `count` are 0 for a tombstone. Returns the offset after them. Throws DecodeError if the header of the
 * record is corrupt.
 */
export function readLife(bytes: Bytes, start: number, end: number, life: MutableLife): number {
  const flags = checkedFlags(bytes, start, end);
  life.isComplete = (flags & completeFlag) !== 0;
  life.created = 0;
  life.count = 0;
  if ((flags & tombstoneFlag) !== 0) return end;
  let at = start + headerBytes;
  let created = 0;
  let count = 0;
  for (let scale = 1; at <= end; scale *= 128) {
    const byte = bytes[at++]!;
    created += (byte & 0x7f) * scale;
    if (byte < 0x80) break;
  }
  for (let scale = 1; at <= end; scale *= 128) {
    const byte = bytes[at++]!;
    count += (byte & 0x7f) * scale;
    if (byte < 0x80) break;
  }
  if (at > end) throw new DecodeError("a record ends inside its header");
  life.created = created;
  life.count = count;
  return at;
}

/** The output of `readStored`: a record's metadata, and the offsets of its value in the encoded bytes. */
interface StoredPlace extends MutableLife {
  isDeleted: boolean;
  valueStart: number;
  valueEnd: number;
  valueBytes: number;
  hasLease: boolean;
  readonly leaseId: Bytes;
  expires: number | undefined;
}

/**
 * Decodes the record at [start, end) of `bytes` into the output object `place`. The value is not copied: `place` gets only
 * its offsets in `bytes`. Throws DecodeError if the header of the record is corrupt.
 */
export function readStored(bytes: Bytes, start: number, end: number, place: StoredPlace): void {
  let at = readLife(bytes, start, end, place);
  const flags = bytes[start + 1]!;
  const isDeleted = (flags & tombstoneFlag) !== 0;
  place.hasLease = !isDeleted && (flags & leaseFlag) !== 0;
  if (place.hasLease) {
    if (at + leaseBytes > end) throw new DecodeError("a record ends inside its header");
    copyRange(bytes, at, at + leaseBytes, place.leaseId, 0);
    at += leaseBytes;
  }
  place.expires = undefined;
  if (!isDeleted && (flags & expiryFlag) !== 0) {
    const reader = new ByteReader(bytes, at, end);
    place.expires = reader.varint();
    at = end - reader.remaining;
  }
  place.isDeleted = isDeleted;
  place.valueStart = at;
  place.valueEnd = end;
  place.valueBytes = end - at;
}

/** Returns the offset of the value of the record at `offset`. Requires a valid record that is not a tombstone. */
export function valueStart(bytes: Bytes, offset: number): number {
  const flags = bytes[offset + 1]!;
  let at = afterLife(bytes, offset);
  if ((flags & leaseFlag) !== 0) at += leaseBytes;
  return (flags & expiryFlag) === 0 ? at : afterVarint(bytes, at);
}

/** Returns the offset just after the fields `created` and `count` of the record at `offset`. */
function afterLife(bytes: Bytes, offset: number): number {
  return afterVarint(bytes, afterVarint(bytes, offset + headerBytes));
}

function afterVarint(bytes: Bytes, offset: number): number {
  let at = offset;
  while (bytes[at]! >= 0x80) at++;
  return at + 1;
}

/** The maximum number of bytes that a record can grow by when `copyWithLife` rewrites its varints `created` and `count`. */
export const lifeGrowthBytesMax = 16;

/**
 * Copies the record at source[start, end) to offset `at` of `target`, replacing its `created`, `count` and `isComplete` with
 * those in `life`. Returns the offset after the copy. The record must be valid, and must not be a tombstone.
 */
export function copyWithLife(
  source: Bytes,
  start: number,
  end: number,
  life: Generation,
  target: Bytes,
  at: number,
): number {
  writePutHeader(target, at, life);
  target[at + 1]! |= source[start + 1]! & (leaseFlag | expiryFlag);
  const from = afterLife(source, start);
  const to = afterLife(target, at);
  copyRange(source, from, end, target, to);
  return to + end - from;
}

/**
 * Sets the flag `isComplete` in the encoded record at `offset`. The flag says that the record's `count` includes all puts
 * since the key was created.
 */
export function completeInPlace(bytes: Bytes, offset: number): void {
  bytes[offset + 1]! |= completeFlag;
}

/**
 * Combines a key's metadata from a newer memtable or run with its metadata from an older one. `created` is the sequence
 * number of the put that created the key. `count` is the number of versions since then.
 *
 * - If `newer` already includes all puts since the key was created (`isComplete`), returns `newer`.
 * - If `older` is missing or a tombstone, returns the values of `newer`, marked as complete.
 * - Otherwise takes `created` from `older`, and adds up the counts.
 */
export function foldLife(
  newer: Generation,
  older: (Generation & { sequence: number; isTombstone: boolean }) | undefined,
): Generation {
  if (newer.isComplete) return newer;
  if (older === undefined || older.isTombstone)
    return { created: newer.created, count: newer.count, isComplete: true };
  // Two puts of a key with the same sequence number count as one version. If a flush came between the two puts, `older` and
  // `newer` have both counted that version, so subtract one.
  const shared = newer.created === older.sequence ? 1 : 0;
  return { created: older.created, count: older.count + newer.count - shared, isComplete: older.isComplete };
}

/** Returns the flags of the record at [start, end) of `bytes`. Throws DecodeError if format or flags are unknown. */
function checkedFlags(bytes: Bytes, start: number, end: number): number {
  if (end - start < headerBytes) throw new DecodeError(`a record has ${end - start} bytes`);
  const flags = bytes[start + 1]!;
  if (bytes[start] !== recordFormat) throw new DecodeError(`record format ${bytes[start]} is unknown`);
  if ((flags & ~allFlags) !== 0) throw new DecodeError(`record flags ${flags} are unknown`);
  return flags;
}

/**
 * A store's rows are streamed in chunks, to another store or into a backup. Each chunk is encoded as follows:
 *
 *     rows = row*
 *     row  = sequence:varint keyLength:varint recordLength:varint key record
 *
 * A row has the same format as in a block of a table file (block.ts). Rows ascend by key, also across chunks. A stream has
 * one of two forms:
 *
 * - **Without history**, there is one row for each key that exists, with its newest version.
 * - **With history**, there are also older versions and tombstones: all that are visible at the oldest readable sequence
 *   number (the history floor) or later. The newest version of a key comes first. The oldest one is never a tombstone.
 *
 * The record (record.ts) contains the value, and the number of versions since the key was created. So the receiver knows
 * that number even if it does not get the older versions. Example: the key "k" with the value "hi", put once, at sequence
 * number 300:
 *
 *     AC 02  01  07  6B  01 02 AC 02 01 68 69
 */
import { type Bytes, copyRange, emptyBytes } from "../../lib/bytes.ts";
import { ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { StoreRecord } from "../../lib/store-record.ts";
import { decodeRecord, putHeaderBytes, type StoredRecord, writePutHeader } from "../record.ts";
import type { RowSource, RunRowSink } from "../run/row-stream.ts";

/** The maximum size of a row's header, in bytes. The header consists of three varints. */
const rowHeaderBytesMax = 24;
/** A buffer grows by a quarter more than it needs, but a single row counts for that only up to this size. */
const spareBytesMax = 256 * 1024;

/** A decoded row of a chunk. `key` and `record` point into the chunk's memory and are not copies. */
export interface LiveRow {
  readonly key: Bytes;
  readonly sequence: number;
  /** The encoded value with its metadata, or a tombstone. record.ts describes the bytes. */
  readonly record: Bytes;
}

/**
 * Decodes the rows of a chunk one by one. Throws DecodeError at the first row that is corrupt or out of order. Older
 * versions and tombstones count as corruption, unless `hasHistory` is true.
 */
export function* decodeRows(bytes: Bytes, hasHistory = false): IterableIterator<LiveRow> {
  for (const rows = new RowChunk(bytes, hasHistory); rows.isValid; rows.advance()) {
    const { keyStart, keyEnd, recordEnd, sequence } = rows;
    yield { key: bytes.subarray(keyStart, keyEnd), sequence, record: bytes.subarray(keyEnd, recordEnd) };
  }
}

/** Appends a row to a chunk. */
export function writeRow(writer: ByteWriter, { key, sequence, record }: LiveRow): void {
  writer.varint(sequence);
  writer.varint(key.length);
  writer.varint(record.length);
  writer.raw(key);
  writer.raw(record);
}

/** Appends the row of a put whose `created` and `count` are exact. It copies the value only once. */
export function writePutRow(writer: ByteWriter, key: Bytes, record: StoreRecord): void {
  const life = { created: record.created, count: record.count, isComplete: true };
  const headerBytes = putHeaderBytes(life, record);
  writer.varint(record.modified);
  writer.varint(key.length);
  writer.varint(headerBytes + record.value.length);
  writer.raw(key);
  const headerAt = writer.claim(headerBytes);
  writePutHeader(writer.memory, headerAt, life, record);
  writer.raw(record.value);
}

/** The last row of the previous chunk, kept to check that the next chunk continues in sort order. */
export interface PreviousRow {
  readonly key: Bytes;
  readonly sequence: number;
  readonly isTombstone: boolean;
}

/**
 * Iterates over the rows of an untrusted chunk, and validates each one. `advance` throws DecodeError when it reaches an
 * invalid row. The constructor does the same for the first row.
 */
export class RowChunk implements RowSource {
  isValid = true;
  readonly bytes: Bytes;
  keyStart = 0;
  keyEnd = 0;
  recordEnd = 0;
  sequence = 0;
  isTombstone = false;
  /** The current row's record. Its value is a view of `bytes`. */
  record!: StoredRecord;
  /** The sequence number of the write that overwrote this row. Infinity if the row is the newest version of its key. */
  newerSequence = Infinity;
  readonly #reader: ByteReader;
  readonly #hasHistory: boolean;

  /** `previous` is the last row of the preceding chunk. This chunk's first row must sort after it. */
  constructor(bytes: Bytes, hasHistory: boolean, previous?: PreviousRow) {
    this.bytes = bytes;
    this.#hasHistory = hasHistory;
    this.#reader = new ByteReader(bytes);
    this.#load();
    if (!this.isValid || previous === undefined) return;
    const { key, sequence, isTombstone } = previous;
    this.#follow(key, 0, key.length, sequence, isTombstone);
  }

  advance(): void {
    const { keyStart, keyEnd, sequence, isTombstone } = this;
    this.#load();
    if (this.isValid) this.#follow(this.bytes, keyStart, keyEnd, sequence, isTombstone);
  }

  #load(): void {
    const reader = this.#reader;
    if (reader.remaining === 0) {
      this.isValid = false;
      return;
    }
    this.sequence = reader.varint();
    const keyLength = reader.varint();
    const recordLength = reader.varint();
    this.keyStart = reader.pass(keyLength);
    this.keyEnd = reader.offset;
    this.#checkRecord(reader.raw(recordLength));
    this.recordEnd = reader.offset;
  }

  #checkRecord(bytes: Bytes): void {
    this.record = decodeRecord(bytes);
    const { isTombstone, isComplete, created, count } = this.record;
    this.isTombstone = isTombstone;
    if (isTombstone && !this.#hasHistory) throw new DecodeError("a row is a tombstone");
    if (!isComplete || (!isTombstone && count < 1) || created > this.sequence)
      throw new DecodeError("the metadata of a row is incomplete or wrong");
  }

  /**
   * Throws DecodeError unless the current row may follow the previous row. The parameters describe the previous row: its key
   * is at [start, end) of `other`.
   */
  #follow(other: Bytes, start: number, end: number, sequence: number, isTombstone: boolean): void {
    const order = this.#compareKey(other, start, end);
    if (order < 0) throw new DecodeError("rows do not ascend by key");
    this.newerSequence = order === 0 ? sequence : Infinity;
    if (order > 0 && isTombstone) throw oldestIsTombstone();
    if (order > 0) return;
    if (!this.#hasHistory) throw new DecodeError("rows do not ascend by key");
    if (this.sequence >= sequence) throw new DecodeError("the versions of a key do not descend");
  }

  #compareKey(other: Bytes, start: number, end: number): number {
    const { bytes, keyStart } = this;
    const length = this.keyEnd - keyStart;
    const limit = Math.min(length, end - start);
    for (let at = 0; at < limit; at++) {
      const difference = bytes[keyStart + at]! - other[start + at]!;
      if (difference !== 0) return difference;
    }
    return length - (end - start);
  }
}

export function oldestIsTombstone(): DecodeError {
  return new DecodeError("the oldest version of a key is a tombstone");
}

/** Collects rows in chunks. The rows must be added in ascending order of their keys. */
export class RowChunkWriter implements RunRowSink {
  #bytes: Bytes = emptyBytes;
  #length = 0;
  /** The offset of the end of each row in `#bytes`. */
  #ends: number[] = [];

  get length(): number {
    return this.#length;
  }

  add(bytes: Bytes, keyStart: number, keyEnd: number, recordEnd: number, sequence: number): void {
    this.#makeRoom(rowHeaderBytesMax + recordEnd - keyStart);
    this.#varint(sequence);
    this.#varint(keyEnd - keyStart);
    this.#varint(recordEnd - keyEnd);
    copyRange(bytes, keyStart, recordEnd, this.#bytes, this.#length);
    this.#length += recordEnd - keyStart;
    this.#ends.push(this.#length);
  }

  /**
   * Removes and returns as many buffered rows as fit into `bytesMax`, or the first row alone if it is larger. The caller
   * owns the returned memory.
   */
  take(bytesMax: number): Bytes {
    const ends = this.#ends;
    let count = ends.length;
    while (count > 1 && ends[count - 1]! > bytesMax) count--;
    if (count === 0) return emptyBytes;
    const [bytes, end] = [this.#bytes, ends[count - 1]!];
    // The smaller part is copied, and the larger one keeps the buffer. So a short chunk holds no large row in memory.
    const isShort = end < this.#length - end;
    const taken = isShort ? bytes.slice(0, end) : bytes.subarray(0, end);
    this.#bytes = isShort ? bytes.subarray(end) : bytes.slice(end, this.#length);
    this.#length -= end;
    this.#ends = ends.slice(count).map((other) => other - end);
    return taken;
  }

  /** Reserves memory for a chunk of `bytesMax` bytes, so that the rows are not copied while the chunk grows. */
  reserve(bytesMax: number): void {
    this.#makeRoom(bytesMax - this.#length);
  }

  #makeRoom(count: number): void {
    const wanted = this.#length + count;
    if (wanted <= this.#bytes.length) return;
    const larger = new Uint8Array(wanted + (Math.min(wanted, this.#length + spareBytesMax) >> 2));
    larger.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = larger;
  }

  #varint(value: number): void {
    const bytes = this.#bytes;
    let rest = value;
    for (; rest >= 128; rest = Math.floor(rest / 128)) bytes[this.#length++] = (rest % 128) | 0x80;
    bytes[this.#length++] = rest;
  }
}

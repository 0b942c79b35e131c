/**
 * A memtable stores each version of a key as an entry, with this memory layout:
 *
 *     entry = keyLength:u32 recordLength:u32 sequenceLow:u32 sequenceHigh:u32 stamp:u32 key record
 *
 * `record` is the value with its metadata (record.ts). `key` and `record` are laid out as on disk. `sequenceLow` and
 * `sequenceHigh` are the halves of the sequence number. `stamp` is the value of the memtable's write counter when the entry
 * was created. It orders writes that have the same sequence number.
 */
import { type Bytes, copyBetween } from "../../lib/bytes.ts";
import { headOf } from "../key-head.ts";
import type { KeyPlace } from "../read/cursor.ts";
import type { ShownRow } from "../read/shown-row.ts";
import { isTombstoneAt, type MutableLife, readLife, readStored, valueStart } from "../record.ts";
import { offsetBits, offsetMask } from "./arena.ts";

export const entryHeaderBytes = 20;
const twoTo32 = 0x1_0000_0000;

/** Reads the entries of a memtable in shared memory. Both the event loop's thread and the worker use this class. */
export class EntryMemory {
  readonly chunks: readonly Bytes[];
  readonly words: readonly Uint32Array[];

  constructor(chunks: readonly Bytes[], words: readonly Uint32Array[]) {
    this.chunks = chunks;
    this.words = words;
  }

  sequence(address: number): number {
    const words = this.words[address >>> offsetBits]!;
    const at = (address & offsetMask) >>> 2;
    return words[at + 3]! * twoTo32 + words[at + 2]!;
  }

  stamp(address: number): number {
    return this.words[address >>> offsetBits]![((address & offsetMask) >>> 2) + 4]!;
  }

  /**
   * Returns the key of the entry at `address`. The key is copied, so it stays valid when the memtable's memory is reused.
   */
  key(address: number): Bytes {
    const start = (address & offsetMask) + entryHeaderBytes;
    return this.chunks[address >>> offsetBits]!.slice(start, start + this.#keyLength(address));
  }

  locateKey(address: number, place: KeyPlace): void {
    place.bytes = this.chunks[address >>> offsetBits]!;
    place.keyStart = (address & offsetMask) + entryHeaderBytes;
    place.keyEnd = place.keyStart + this.#keyLength(address);
  }

  /** Compares from the end, where adjacent keys differ. */
  hasKey(address: number, { bytes, keyStart, keyEnd }: KeyPlace): boolean {
    const length = keyEnd - keyStart;
    if (this.#keyLength(address) !== length) return false;
    const chunk = this.chunks[address >>> offsetBits]!;
    const start = (address & offsetMask) + entryHeaderBytes;
    for (let at = length - 1; at >= 0; at--) if (chunk[start + at] !== bytes[keyStart + at]) return false;
    return true;
  }

  isTombstone(address: number): boolean {
    const recordAt = (address & offsetMask) + entryHeaderBytes + this.#keyLength(address);
    return isTombstoneAt(this.chunks[address >>> offsetBits]!, recordAt);
  }

  /** Returns the record at `address` without copying it. The bytes are valid only until the memtable is released. */
  record(address: number): Bytes {
    const words = this.words[address >>> offsetBits]!;
    const at = (address & offsetMask) >>> 2;
    const start = (address & offsetMask) + entryHeaderBytes + words[at]!;
    return this.chunks[address >>> offsetBits]!.subarray(start, start + words[at + 1]!);
  }

  /**
   * Returns a copy of the value; undefined for a tombstone. Allocates only the result, so that reads cause little
   * garbage collection.
   */
  value(address: number): Bytes | undefined {
    const words = this.words[address >>> offsetBits]!;
    const at = (address & offsetMask) >>> 2;
    const chunk = this.chunks[address >>> offsetBits]!;
    const recordAt = (address & offsetMask) + entryHeaderBytes + words[at]!;
    if (isTombstoneAt(chunk, recordAt)) return undefined;
    return copyBetween(chunk, valueStart(chunk, recordAt), recordAt + words[at + 1]!);
  }

  /**
   * Points `row` at the entry's key and value, and fills in its metadata. The bytes are valid until the memtable is
   * released.
   */
  readRow(address: number, row: ShownRow): void {
    const words = this.words[address >>> offsetBits]!;
    const at = (address & offsetMask) >>> 2;
    row.bytes = this.chunks[address >>> offsetBits]!;
    row.keyStart = (address & offsetMask) + entryHeaderBytes;
    row.keyEnd = row.keyStart + words[at]!;
    row.modified = words[at + 3]! * twoTo32 + words[at + 2]!;
    readStored(row.bytes, row.keyEnd, row.keyEnd + words[at + 1]!, row);
  }

  /** Reads `created`, `count` and `isComplete` of the entry at `address` into `life`. */
  readLife(address: number, life: MutableLife): void {
    const words = this.words[address >>> offsetBits]!;
    const at = (address & offsetMask) >>> 2;
    const recordAt = (address & offsetMask) + entryHeaderBytes + words[at]!;
    readLife(this.chunks[address >>> offsetBits]!, recordAt, recordAt + words[at + 1]!, life);
  }

  /**
   * Compares the key of the entry with `key`. The result is negative if the entry's key is smaller, and 0 if both are
   * equal. Requires that the first `from` bytes of both keys are equal.
   */
  compareKey(address: number, key: Bytes, from: number): number {
    const chunk = this.chunks[address >>> offsetBits]!;
    const start = (address & offsetMask) + entryHeaderBytes;
    const length = this.#keyLength(address);
    const limit = Math.min(length, key.length);
    for (let at = from; at < limit; at++) {
      const difference = chunk[start + at]! - key[at]!;
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  /**
   * Compares the first `length` bytes of the entry's key with those of `key`; negative if the entry sorts first. The
   * entry's key must have at least `length` bytes, but `key` may be shorter.
   */
  compareStart(address: number, key: Bytes, length: number): number {
    const chunk = this.chunks[address >>> offsetBits]!;
    const start = (address & offsetMask) + entryHeaderBytes;
    const limit = Math.min(length, key.length);
    for (let at = 0; at < limit; at++) {
      const difference = chunk[start + at]! - key[at]!;
      if (difference !== 0) return difference;
    }
    // No byte differs. If `key` is shorter than `length`, it is a prefix of the entry's key and sorts first.
    return key.length < length ? 1 : 0;
  }

  /** Returns the length of the common prefix of the entry's key and `key`, capped at `most`. */
  sharedWith(address: number, key: Bytes, most: number): number {
    const chunk = this.chunks[address >>> offsetBits]!;
    const start = (address & offsetMask) + entryHeaderBytes;
    const limit = Math.min(most, key.length, this.#keyLength(address));
    let shared = 0;
    while (shared < limit && chunk[start + shared] === key[shared]) shared++;
    return shared;
  }

  /** Reads four bytes of an entry's key, from offset `from`, as a big-endian number. Bytes past the key's end count as 0. */
  head(address: number, from: number): number {
    const start = (address & offsetMask) + entryHeaderBytes;
    return headOf(this.chunks[address >>> offsetBits]!, start + from, start + this.#keyLength(address));
  }

  #keyLength(address: number): number {
    return this.words[address >>> offsetBits]![(address & offsetMask) >>> 2]!;
  }
}

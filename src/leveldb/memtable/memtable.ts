/**
 * A memtable contains the newest writes, in shared memory. A put copies the key and the value once, in their on-disk
 * format, and inserts their address into an index that is sorted by key. So a flush needs no sorting and no encoding, and
 * the worker reads the memory without a copy.
 *
 * Each write has a **stamp**: its number in this memtable. An iterator or snapshot sees only the writes up to the stamp
 * at which it was made. Sequence numbers are not enough for this, because several writes may have the same one.
 */
import { assert } from "../../lib/assert.ts";
import { type Bytes, copyRange } from "../../lib/bytes.ts";
import type { Lifetime } from "../../lib/store-record.ts";
import {
  type Generation,
  type MutableLife,
  putHeaderBytes,
  tombstoneRecord,
  writePutHeader,
} from "../record.ts";
import { isKeyBetween, type VersionedRange } from "../retention.ts";
import { Arena, ChunkPool, offsetBits, offsetMask } from "./arena.ts";
import { LeafPool } from "./leaf-slab.ts";
import { EntryMemory, entryHeaderBytes } from "./memtable-entry.ts";
import { type IndexParts, MemtableIndex } from "./memtable-index.ts";

/** Average index memory per entry, in bytes. An entry takes 12 bytes, and index leaves are about two thirds full. */
const indexBytesPerEntry = 18;
const stampMax = 0xffff_ffff;

/** The shared memory of a sealed memtable, which takes no more writes. The worker builds a run from it. */
export interface MemtableParts {
  readonly chunks: readonly SharedArrayBuffer[];
  readonly index: IndexParts;
}

/**
 * For each byte that `MemtablePool` keeps for keys and values, it keeps this many bytes for indexes. This ratio suits
 * memtables with small values.
 */
const leavesPart = 1 / 4;

/**
 * An idle store keeps this many bytes in its `MemtablePool`. With an empty pool, each short burst of writes would allocate
 * new memory, which the garbage collector is slow to free.
 */
const restingBytes = 10 * 1024 * 1024;

/** Recycles the memory of released memtables. This avoids garbage collection, and the page faults of fresh memory. */
export class MemtablePool {
  readonly chunks: ChunkPool;
  readonly leaves: LeafPool;

  /** The pool keeps at most `bytesMax` bytes of memory for keys and values, plus a quarter as much for indexes. */
  constructor(bytesMax: number) {
    this.chunks = new ChunkPool(bytesMax);
    this.leaves = new LeafPool(bytesMax * leavesPart);
  }

  resize(bytesMax: number): void {
    this.chunks.resize(bytesMax);
    this.leaves.resize(bytesMax * leavesPart);
  }

  /** Releases most of the pool's memory to the garbage collector. Keeps enough for one small memtable. */
  shrink(): void {
    this.chunks.shrinkTo(restingBytes);
    this.leaves.shrinkTo(restingBytes * leavesPart);
  }
}

/**
 * The metadata of a key before its first put in this memtable. `isComplete` is false, because older memtables or runs may
 * hold earlier puts of the key.
 */
const firstLife = { created: 0, count: 0, isComplete: false };

export class Memtable {
  readonly memory: EntryMemory;
  readonly index: MemtableIndex;
  /** The lowest sequence number in this memtable. A read below it can skip the memtable. */
  sequenceMin = Infinity;
  readonly #arena: Arena;
  /** The key range whose overwritten versions are kept for historical reads. */
  readonly #versioned: VersionedRange | undefined;
  #entries = 0;
  #stamp = 0;
  /**
   * One number (a stamp) for each open iterator or snapshot, lowest first. The stamp is the value that this memtable's write
   * counter had when the iterator or snapshot was opened. Later writes are invisible to that iterator or snapshot.
   */
  readonly #pins: number[] = [];
  /** Scratch object for a key's metadata, reused by every put to avoid an allocation. */
  readonly #life: MutableLife = { created: 0, count: 0, isComplete: false };
  #isDone = false;

  constructor(pool: MemtablePool, versioned?: VersionedRange) {
    this.#arena = new Arena(pool.chunks);
    this.#versioned = versioned;
    this.memory = new EntryMemory(this.#arena.chunks, this.#arena.words);
    this.index = new MemtableIndex(this.memory, pool.leaves);
  }

  /**
   * Approximate memory in use, in bytes. Overwritten values count, too: their memory stays in use until the whole
   * memtable is released.
   */
  get bytes(): number {
    return this.#arena.bytes + this.#entries * indexBytesPerEntry;
  }

  get writes(): number {
    return this.#stamp;
  }

  get isEmpty(): boolean {
    return this.index.isEmpty;
  }

  /**
   * Whether the memtable has used more than half of its 32-bit addresses, or of its 32-bit write counter. The store should
   * then switch to a new memtable. The other half leaves room for writes until the switch.
   */
  get isNearLimit(): boolean {
    return this.#arena.isNearLimit || this.#stamp > stampMax / 2;
  }

  /** Starts a write. All puts and deletes until the next call become visible together. */
  beginWrite(): void {
    this.#stamp++;
  }

  /** Sets a key to a value, and copies both. `sequence` must be at least as high as in all earlier writes of the key. */
  put(key: Bytes, value: Bytes, sequence: number, lifetime?: Lifetime): void {
    const older = this.index.find(key, stampMax, Infinity);
    const life = older === -1 ? firstLife : this.#nextLife(older, sequence);
    const created = life.count === 0 ? sequence : life.created;
    const next = { created, count: life.count + 1, isComplete: life.isComplete };
    const headerLength = putHeaderBytes(next, lifetime);
    const address = this.#reserve(key, headerLength + value.length, sequence);
    const chunk = this.memory.chunks[address >>> offsetBits]!;
    const recordAt = (address & offsetMask) + entryHeaderBytes + key.length;
    writePutHeader(chunk, recordAt, next, lifetime);
    copyRange(value, 0, value.length, chunk, recordAt + headerLength);
    this.#place(key, address, older, sequence);
  }

  /** Writes a tombstone for the key. `sequence` must not be lower than that of any earlier operation on the key. */
  delete(key: Bytes, sequence: number): void {
    const older = this.index.find(key, stampMax, Infinity);
    assert(
      older === -1 || sequence >= this.memory.sequence(older),
      "sequence numbers of a key never go back",
    );
    const address = this.#reserve(key, tombstoneRecord.length, sequence);
    const recordAt = (address & offsetMask) + entryHeaderBytes + key.length;
    this.memory.chunks[address >>> offsetBits]!.set(tombstoneRecord, recordAt);
    this.#place(key, address, older, sequence);
  }

  /**
   * Returns the address of the newest version of `key`, or -1. `stamp` is a result of `pin()`: versions written after that
   * call are ignored. Versions with a sequence number above `sequence` are ignored too.
   */
  find(key: Bytes, stamp = stampMax, sequence = Infinity): number {
    return this.index.find(key, stamp, sequence);
  }

  /** Returns the record at `address`. The record is copied, so it stays valid when the memtable's memory is reused. */
  record(address: number): Bytes {
    return this.memory.record(address).slice();
  }

  /**
   * Preserves the current versions of all keys for an iterator or snapshot, until `unpin` is called. Returns a stamp that
   * identifies the preserved state. The stamp is the current value of the memtable's write counter.
   */
  pin(): number {
    this.#pins.push(this.#stamp);
    return this.#stamp;
  }

  /**
   * Adds another reader to a state that `pin` has preserved. `stamp` is the number that `pin` returned, and must still be
   * pinned. The new reader must call `unpin`, too.
   */
  pinAgain(stamp: number): void {
    const place = this.#pins.lastIndexOf(stamp);
    assert(place !== -1, "only a pinned stamp is pinned again");
    this.#pins.splice(place, 0, stamp);
  }

  /** Releases the versions that `pin` preserved for an iterator or snapshot. `stamp` is the number that `pin` returned. */
  unpin(stamp: number): void {
    const place = this.#pins.lastIndexOf(stamp);
    assert(place !== -1, "a view is unpinned once");
    this.#pins.splice(place, 1);
    this.#releaseIfUnused();
  }

  /** Returns the shared memory, to send it to the worker. The memtable must not be written afterwards. */
  parts(): MemtableParts {
    return { chunks: this.#arena.buffers(), index: this.index.parts() };
  }

  /** Tells the memtable that the store does not need it any more. Its memory is released when no reader uses it. */
  done(): void {
    this.#isDone = true;
    this.#releaseIfUnused();
  }

  #releaseIfUnused(): void {
    if (!this.#isDone || this.#pins.length > 0) return;
    this.index.release();
    this.#arena.release();
  }

  #reserve(key: Bytes, recordLength: number, sequence: number): number {
    if (sequence < this.sequenceMin) this.sequenceMin = sequence;
    const address = this.#arena.reserve(entryHeaderBytes + key.length + recordLength);
    const words = this.memory.words[address >>> offsetBits]!;
    const at = (address & offsetMask) >>> 2;
    words[at] = key.length;
    words[at + 1] = recordLength;
    words[at + 2] = sequence >>> 0;
    words[at + 3] = Math.floor(sequence / 0x1_0000_0000);
    words[at + 4] = this.#stamp;
    const chunk = this.memory.chunks[address >>> offsetBits]!;
    copyRange(key, 0, key.length, chunk, (address & offsetMask) + entryHeaderBytes);
    return address;
  }

  #place(key: Bytes, address: number, older: number, sequence: number): void {
    if (older !== -1 && !this.#isNeeded(older, key, sequence)) this.index.replaceFound(address);
    else {
      this.index.insertFound(key, address);
      this.#entries++;
    }
  }

  /**
   * Whether the old version of `key`, at `address`, must be kept when a write at `sequence` overwrites it. An iterator, a
   * snapshot or a historical read may still need that version.
   */
  #isNeeded(address: number, key: Bytes, sequence: number): boolean {
    const { length } = this.#pins;
    if (length > 0 && this.#pins[length - 1]! >= this.memory.stamp(address)) return true;
    // If the store keeps history for this key, a read at a past sequence number may need the old version. Exception: if the
    // old and the new version have the same sequence number, no such read can see the old one.
    return (
      this.#versioned !== undefined &&
      sequence > this.memory.sequence(address) &&
      isKeyBetween(this.#versioned, key)
    );
  }

  /**
   * Prepares a put at `sequence`: returns when the key was created (`created`), and how many versions it had before this put
   * (`count`). Reads both from the key's previous version, which is at the address `older`. If that version has the same
   * `sequence`, `count` leaves it out, because two puts with the same sequence number count as one version.
   */
  #nextLife(older: number, sequence: number): Generation {
    const olderSequence = this.memory.sequence(older);
    assert(sequence >= olderSequence, "sequence numbers of a key never go back");
    // Copy `created` and `count` from the previous version into `life`. For a tombstone, `count` becomes 0, as for a key
    // that never existed.
    const life = this.#life;
    this.memory.readLife(older, life);
    if (olderSequence === sequence && life.count > 0) life.count--;
    return life;
  }
}

import { assert } from "../../lib/assert.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import type { KeyPlace, RowCursor } from "../read/cursor.ts";
import type { ShownRow } from "../read/shown-row.ts";
import type { MutableLife } from "../record.ts";
import type { Memtable } from "./memtable.ts";
import type { LeafPosition } from "./memtable-index.ts";

/** How far the cursor moves past a key's versions by single steps, or by a jump. Beyond these limits, a search is faster. */
const stepsMax = 4;
const jumpMax = 4096;
const life: MutableLife = { created: 0, count: 0, isComplete: false };

/**
 * A cursor over a snapshot of a memtable. Call `Memtable.pin` first, and pass its result as `stamp`. The cursor ignores
 * versions written after that call, and versions with a sequence number above `sequence`. The cursor keeps its position when
 * the memtable gets more writes.
 */
export class MemtableCursor implements RowCursor {
  hasNewer = false;
  readonly keyPlace: KeyPlace = { bytes: emptyBytes, keyStart: 0, keyEnd: 0 };
  readonly #memtable: Memtable;
  readonly #stamp: number;
  readonly #sequence: number;
  #epoch = 0;
  #place: LeafPosition = { leaf: 0, place: -1 };
  #address = -1;
  #isBlind = false;
  #key: Bytes | undefined;

  constructor(memtable: Memtable, stamp: number, sequence: number) {
    this.#memtable = memtable;
    this.#stamp = stamp;
    this.#sequence = sequence;
  }

  get isValid(): boolean {
    return this.#address !== -1;
  }

  get isBlind(): boolean {
    return this.#isBlind;
  }

  get key(): Bytes {
    assert(this.#address !== -1, "the cursor is on a key");
    this.#key ??= this.#memtable.memory.key(this.#address);
    return this.#key;
  }

  get sequence(): number {
    assert(this.#address !== -1, "the cursor is on a key");
    return this.#memtable.memory.sequence(this.#address);
  }

  isTombstone(): boolean {
    assert(this.#address !== -1, "the cursor is on a key");
    return this.#isBlind || this.#memtable.memory.isTombstone(this.#address);
  }

  value(): Bytes {
    assert(this.#address !== -1, "the cursor is on a key");
    const value = this.#memtable.memory.value(this.#address);
    assert(value !== undefined, "a tombstone has no value");
    return value;
  }

  compareKey(key: Bytes): number {
    assert(this.#address !== -1, "the cursor is on a key");
    return this.#memtable.memory.compareKey(this.#address, key, 0);
  }

  readRow(row: ShownRow): void {
    assert(this.#address !== -1, "the cursor is on a key");
    this.#memtable.memory.readRow(this.#address, row);
  }

  readLife(life: MutableLife): void {
    assert(this.#address !== -1, "the cursor is on a key");
    this.#memtable.memory.readLife(this.#address, life);
  }

  nextVersion(): boolean {
    const { index, memory } = this.#memtable;
    const { key, sequence } = this;
    // Search the index for the next older version. Do not just step forward from `#place`: inserts may have moved the
    // entries, and the next entry may have the same sequence number as the current one.
    this.#go(index.placeOf(key, this.#stamp, sequence - 1));
    const address = index.at(this.#place);
    const isFound = address !== -1 && memory.compareKey(address, key, 0) === 0;
    this.#address = isFound ? address : -1;
    return isFound;
  }

  next(): void {
    assert(this.#address !== -1, "the cursor is on a key");
    if (this.#epoch === this.#memtable.index.epoch && this.#stepOverVersions()) this.#settleForward();
    else this.seekAfter(this.key);
  }

  nextRow(): void {
    const { index } = this.#memtable;
    index.forward(this.#place);
    this.#standOn(index.at(this.#place));
  }

  prev(): void {
    assert(this.#address !== -1, "the cursor is on a key");
    if (this.#epoch !== this.#memtable.index.epoch) return this.seekBefore(this.key);
    this.#memtable.index.backward(this.#place);
    if (this.#isOnKey()) this.seekBefore(this.key);
    else this.#settleBackward();
  }

  seekToFirst(): void {
    this.#go(this.#memtable.index.first());
    this.#settleForward();
  }

  seekToLast(): void {
    this.#go(this.#memtable.index.last());
    this.#settleBackward();
  }

  seek(target: Bytes): void {
    // Go to the position before all versions of `target`. Newer versions sort first, so search for the newest possible one:
    // pass Infinity as both the stamp (the memtable's write number) and the sequence number.
    this.#go(this.#memtable.index.placeOf(target, Infinity, Infinity));
    this.#settleForward();
  }

  seekAfter(target: Bytes): void {
    // Versions are sorted newest first, so a search for the sequence number -1 ends after the oldest one.
    this.#go(this.#memtable.index.placeOf(target, -1, -1));
    this.#settleForward();
  }

  seekBefore(target: Bytes): void {
    const { index } = this.#memtable;
    this.#go(index.placeOf(target, Infinity, Infinity));
    index.backward(this.#place);
    this.#settleBackward();
  }

  #go(place: LeafPosition): void {
    this.#place = place;
    this.#epoch = this.#memtable.index.epoch;
  }

  /**
   * Tries to move past the versions of the current key without a search. Each entry that it looks at misses the CPU's cache.
   */
  #stepOverVersions(): boolean {
    const { index, memory } = this.#memtable;
    // A record counts the versions in its memtable, unless some were overwritten in place or the key was deleted.
    memory.readLife(this.#address, life);
    if (life.count > 2 && life.count <= jumpMax) {
      const { leaf, place } = this.#place;
      index.forward(this.#place, life.count - 1);
      if (!this.#isOnKey()) this.#place = { leaf, place };
    }
    for (let steps = 0; steps < stepsMax; steps++) {
      index.forward(this.#place);
      if (!this.#isOnKey()) return true;
    }
    return false;
  }

  #isOnKey(): boolean {
    const address = this.#memtable.index.at(this.#place);
    return address !== -1 && this.#memtable.memory.hasKey(address, this.keyPlace);
  }

  /**
   * Moves to the newest version of the current key that the snapshot can see. Call it only after a forward move. Such a move
   * ends either on the wanted version, or on the key's newest version, which may be too new for the snapshot.
   */
  #settleForward(): void {
    const address = this.#memtable.index.at(this.#place);
    this.hasNewer = address !== -1 && !this.#isVisible(address);
    if (this.hasNewer) this.#settleBackward();
    else this.#standOn(address);
  }

  /**
   * Moves to the version of the current key that the cursor's snapshot sees. If all versions are newer than the snapshot,
   * stays on the key and marks it as not visible (`isBlind`).
   */
  #settleBackward(): void {
    const { index } = this.#memtable;
    const address = index.at(this.#place);
    if (address === -1) return this.#standOn(-1);
    const place = this.#place;
    this.#standOn(address, true);
    this.#go(index.placeOf(this.key, this.#stamp, this.#sequence));
    if (this.#isOnKey()) this.#standOn(index.at(this.#place));
    else this.#place = place;
  }

  #isVisible(address: number): boolean {
    const { memory } = this.#memtable;
    return memory.stamp(address) <= this.#stamp && memory.sequence(address) <= this.#sequence;
  }

  #standOn(address: number, isBlind = false): void {
    this.#address = address;
    if (address !== -1) this.#memtable.memory.locateKey(address, this.keyPlace);
    this.#isBlind = isBlind;
    this.#key = undefined;
  }
}

/**
 * The sorted index of a memtable: the addresses of its entries, by key and then newest version first.
 *
 * The index is a list of leaves with up to 256 entries each. One binary search finds the leaf, and a second one the entry. A
 * leaf caches eight bytes of each key, so most comparisons do not need to read the whole key. The addresses are in shared
 * memory, so that the worker thread can flush the memtable without copying them.
 */
import type { Bytes } from "../../lib/bytes.ts";
import { headOf } from "../key-head.ts";
import { directoryKeyBytes, LeafDirectory } from "./leaf-directory.ts";
import { type Leaf, type LeafPool, LeafSlab, leafPlaces } from "./leaf-slab.ts";
import type { EntryMemory } from "./memtable-entry.ts";

/**
 * A leaf of the index stores the address of each entry, and also a copy of this many bytes of the entry's key. Most key
 * comparisons need only this copy, and do not have to read the entry.
 */
const headBytes = 8;

/**
 * A memtable's index in a form that can be posted to the worker thread. Each buffer in `slabs` holds the entry addresses of
 * several leaves of the index. `leaves` lists the leaves in key order, with three numbers per leaf: which slab holds it, its
 * position in that slab, and its number of entries.
 */
export interface IndexParts {
  readonly slabs: readonly SharedArrayBuffer[];
  readonly leaves: Uint32Array;
}

/**
 * A position in a memtable's index: the number of a leaf, and a slot (`place`) in that leaf. Any insertion into the index
 * invalidates the position.
 */
export interface LeafPosition {
  leaf: number;
  place: number;
}

export class MemtableIndex {
  epoch = 0;
  readonly #memory: EntryMemory;
  readonly #pool: LeafPool;
  readonly #slabs: LeafSlab[] = [];
  readonly #leaves: Leaf[] = [];
  readonly #directory = new LeafDirectory();
  /**
   * The length of the prefix that the first keys of all leaves have in common (leaf 0 is ignored). The search for a leaf
   * skips this prefix when it compares keys.
   */
  #shared = Infinity;
  /** Number of leaves already taken from the newest slab (a group of leaves that are allocated together). */
  #slabUsed = 0;
  /** The result of the last `#seek`: a leaf and a slot in it. Kept in fields so that a put allocates no result object. */
  #leaf = 0;
  #place = 0;

  constructor(memory: EntryMemory, pool: LeafPool) {
    this.#memory = memory;
    this.#pool = pool;
    this.#leaves.push(this.#newLeaf());
  }

  get isEmpty(): boolean {
    return this.#leaves[0]!.count === 0;
  }

  /**
   * Returns the address of the newest version of `key` whose sequence number is at most `sequence` and whose stamp is at
   * most `stamp`, or -1 if there is none. A version's stamp is the serial number of the write that added it to this
   * memtable.
   * Remembers the position where the search ended, for `insertFound` and `replaceFound`.
   */
  find(key: Bytes, stamp: number, sequence: number): number {
    this.#seek(key, stamp, sequence);
    const leaf = this.#leaves[this.#leaf]!;
    if (this.#place >= leaf.count) return this.#inNextLeaf(key);
    // `leaf.high` caches four bytes of each key. Compare these first, which rejects most wrong keys. Reading the full key is
    // slower, because it usually causes a CPU cache miss.
    if (leaf.high[this.#place] !== headOf(key, leaf.shared, key.length)) return -1;
    const address = leaf.addresses[this.#place]!;
    return this.#memory.compareKey(address, key, 0) === 0 ? address : -1;
  }

  /** Searches as `find` does, but returns a position in the index: that of the match, or else where it would be inserted. */
  placeOf(key: Bytes, stamp: number, sequence: number): LeafPosition {
    this.#seek(key, stamp, sequence);
    return this.#normalized({ leaf: this.#leaf, place: this.#place });
  }

  /**
   * Inserts the entry at `address` as the newest version of `key`, at the position where the last search ended. So the
   * caller must search for the key's newest version with `find` immediately before this call.
   */
  insertFound(key: Bytes, address: number): void {
    let leaf = this.#leaves[this.#leaf]!;
    if (leaf.count === leafPlaces) leaf = this.#split(leaf);
    const place = this.#place;
    const shared =
      leaf.count === 0 ? key.length : this.#memory.sharedWith(leaf.addresses[0]!, key, leaf.shared);
    if (shared < leaf.shared || leaf.count === 0) this.#share(leaf, shared);
    if (place < leaf.count) {
      leaf.high.copyWithin(place + 1, place, leaf.count);
      leaf.low.copyWithin(place + 1, place, leaf.count);
      leaf.addresses.copyWithin(place + 1, place, leaf.count);
    }
    leaf.high[place] = headOf(key, shared, key.length);
    leaf.low[place] = headOf(key, shared + 4, key.length);
    leaf.addresses[place] = address;
    leaf.count++;
    if (place === 0) this.#noteFirst(this.#leaf);
    this.epoch++;
  }

  /**
   * Replaces the newest version of a key with the entry at `address`. Call this directly after the `find` call that returned
   * that version.
   */
  replaceFound(address: number): void {
    const leaf = this.#leaves[this.#leaf]!;
    if (this.#place < leaf.count) leaf.addresses[this.#place] = address;
    else this.#leaves[this.#leaf + 1]!.addresses[0] = address;
  }

  /**
   * Returns the address of the entry at the position `place` in the index. Returns -1 if `place` is before the first entry
   * or after the last one.
   */
  at(place: LeafPosition): number {
    const leaf = this.#leaves[place.leaf];
    if (leaf === undefined || place.place < 0 || place.place >= leaf.count) return -1;
    return leaf.addresses[place.place]!;
  }

  first(): LeafPosition {
    return this.#normalized({ leaf: 0, place: 0 });
  }

  last(): LeafPosition {
    const leaf = this.#leaves.length - 1;
    return { leaf, place: this.#leaves[leaf]!.count - 1 };
  }

  /** Moves `place` to the next entry of the index, or past the last one. */
  forward(place: LeafPosition, steps = 1): void {
    const leaves = this.#leaves;
    place.place += steps;
    for (; place.place >= leaves[place.leaf]!.count && place.leaf + 1 < leaves.length; place.leaf++)
      place.place -= leaves[place.leaf]!.count;
  }

  /** Moves `place` to the previous entry of the index, or before the first one. */
  backward(place: LeafPosition): void {
    if (place.place > 0 || place.leaf === 0) place.place--;
    else {
      place.leaf--;
      place.place = this.#leaves[place.leaf]!.count - 1;
    }
  }

  parts(): IndexParts {
    const leaves = new Uint32Array(this.#leaves.length * 3);
    for (const [at, leaf] of this.#leaves.entries())
      leaves.set([leaf.slab, leaf.slabPlace, leaf.count], at * 3);
    return { slabs: this.#slabs.map(({ addresses }) => addresses), leaves };
  }

  /** Gives this index's memory back to the pool. No thread may use the index or its memory during or after the call. */
  release(): void {
    this.#pool.give(this.#slabs);
    this.#slabs.length = 0;
    this.#leaves.length = 0;
  }

  /**
   * Continues a `find` that ran past the end of a leaf. Returns the address of the next leaf's first entry if that entry
   * has this `key`, otherwise -1.
   */
  #inNextLeaf(key: Bytes): number {
    const next = this.#leaves[this.#leaf + 1];
    if (next === undefined) return -1;
    const address = next.addresses[0]!;
    return this.#memory.compareKey(address, key, 0) === 0 ? address : -1;
  }

  /**
   * Returns `place` unchanged, unless it is past the end of a leaf that is not the last one. In that case, returns the start
   * of the next leaf.
   */
  #normalized(place: LeafPosition): LeafPosition {
    if (place.place < this.#leaves[place.leaf]!.count || place.leaf + 1 >= this.#leaves.length) return place;
    return { leaf: place.leaf + 1, place: 0 };
  }

  #seek(key: Bytes, stamp: number, sequence: number): void {
    this.#leaf = this.#leafOf(key, stamp, sequence);
    const leaf = this.#leaves[this.#leaf]!;
    const { shared, count } = leaf;
    const order =
      count === 0 || shared === 0 ? 0 : this.#memory.compareStart(leaf.addresses[0]!, key, shared);
    if (order !== 0) {
      this.#place = order < 0 ? count : 0;
      return;
    }
    const high = headOf(key, shared, key.length);
    const low = headOf(key, shared + 4, key.length);
    let from = 0;
    let to = count;
    while (from < to) {
      const middle = (from + to) >>> 1;
      const difference = leaf.high[middle]! - high || leaf.low[middle]! - low;
      const isBefore =
        difference === 0
          ? this.#isBefore(leaf.addresses[middle]!, key, shared + headBytes, stamp, sequence)
          : difference < 0;
      if (isBefore) from = middle + 1;
      else to = middle;
    }
    this.#place = from;
  }

  /**
   * Returns the number of the leaf in which `#seek` must search: the last leaf whose first entry comes before the
   * version that `#seek` looks for. Returns 0 if there is no such leaf.
   */
  #leafOf(key: Bytes, stamp: number, sequence: number): number {
    let first = 0;
    let last = this.#leaves.length - 1;
    if (last === 0) return 0;
    const shared = this.#shared;
    const order = shared === 0 ? 0 : this.#memory.compareStart(this.#leaves[1]!.addresses[0]!, key, shared);
    if (order !== 0) return order < 0 ? last : 0;
    this.#directory.lookFor(key, shared);
    while (first < last) {
      const middle = (first + last + 1) >>> 1;
      const difference = this.#directory.compare(middle);
      const isBefore =
        difference === 0
          ? this.#isBefore(
              this.#leaves[middle]!.addresses[0]!,
              key,
              shared + directoryKeyBytes,
              stamp,
              sequence,
            )
          : difference < 0;
      if (isBefore) first = middle;
      else last = middle - 1;
    }
    return first;
  }

  /**
   * Whether the entry at `address` sorts before the position (`key`, `stamp`, `sequence`). Entries sort by key, and the
   * versions of one key sort newest first. So if the keys are equal, the entry comes first if it has a higher stamp (the
   * memtable's write counter) or a higher sequence number.
   *
   * The comparison skips the first `from` bytes. The caller must know that these bytes are equal in both keys, after padding
   * a key with zeros if it is shorter than `from`.
   */
  #isBefore(address: number, key: Bytes, from: number, stamp: number, sequence: number): boolean {
    const order = this.#memory.compareKey(address, key, from);
    if (order !== 0) return order < 0;
    return this.#memory.stamp(address) > stamp || this.#memory.sequence(address) > sequence;
  }

  /**
   * Records that all keys of `leaf` have a common prefix of `shared` bytes. For each key, caches the eight bytes after that
   * prefix.
   */
  #share(leaf: Leaf, shared: number): void {
    leaf.shared = shared;
    for (let at = 0; at < leaf.count; at++) {
      leaf.high[at] = this.#memory.head(leaf.addresses[at]!, shared);
      leaf.low[at] = this.#memory.head(leaf.addresses[at]!, shared + 4);
    }
  }

  /**
   * Updates the entry for `leaf` in `#directory`, which caches a few bytes of each leaf's first key. Call this after the
   * first key of `leaf` has changed.
   */
  #noteFirst(leaf: number): void {
    if (leaf === 0) return;
    const key = this.#firstKeyOf(leaf);
    const other = this.#leaves[leaf === 1 ? 2 : 1];
    const shared =
      other === undefined ? key.length : this.#memory.sharedWith(other.addresses[0]!, key, this.#shared);
    if (shared < this.#shared) {
      this.#shared = shared;
      for (let at = 1; at < this.#leaves.length; at++) this.#directory.set(at, this.#firstKeyOf(at), shared);
    } else this.#directory.set(leaf, key, this.#shared);
  }

  #firstKeyOf(leaf: number): Bytes {
    return this.#memory.key(this.#leaves[leaf]!.addresses[0]!);
  }

  /**
   * Splits a full leaf in two before an insert. Updates the insert position (`#leaf`, `#place`), and returns the half
   * into which the new entry goes.
   */
  #split(leaf: Leaf): Leaf {
    const half = leafPlaces >>> 1;
    const added = this.#newLeaf();
    added.addresses.set(leaf.addresses.subarray(half));
    added.high.set(leaf.high.subarray(half));
    added.low.set(leaf.low.subarray(half));
    added.shared = leaf.shared;
    added.count = leafPlaces - half;
    leaf.count = half;
    for (const each of [leaf, added]) {
      const [first, last] = [each.addresses[0]!, each.addresses[each.count - 1]!];
      const shared = this.#memory.sharedWith(first, this.#memory.key(last), Infinity);
      // After the split, the keys of a leaf may share a longer prefix. Update the leaf's prefix only if it grows by at least
      // two bytes, because the update is costly: `#share` rereads every key of the leaf.
      if (shared > each.shared + 1) this.#share(each, shared);
    }
    this.#leaves.splice(this.#leaf + 1, 0, added);
    this.#directory.insert(this.#leaf + 1);
    this.#noteFirst(this.#leaf + 1);
    if (this.#place <= half) return leaf;
    this.#leaf++;
    this.#place -= half;
    return added;
  }

  #newLeaf(): Leaf {
    let slab = this.#slabs.at(-1);
    if (slab === undefined || this.#slabUsed === slab.leaves.length) {
      slab = slab === undefined ? new LeafSlab(true) : this.#pool.take();
      this.#slabs.push(slab);
      this.#slabUsed = 0;
    }
    const leaf = slab.leaves[this.#slabUsed++]!;
    leaf.slab = this.#slabs.length - 1;
    leaf.count = 0;
    leaf.shared = 0;
    return leaf;
  }
}

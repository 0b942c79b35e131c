/**
 * A leaf of a memtable's index: up to `leafPlaces` addresses of entries, in the order of their keys.
 *
 * For fast comparisons, the leaf caches the **head** of each key: the eight bytes after the prefix that all keys of the leaf
 * share. `high` holds the first four of these bytes, and `low` the last four. Example: if all keys begin with `user/`, the
 * head of `user/alexander` is `alexande`.
 */
export interface Leaf {
  /** Number of leading bytes that all keys of the leaf share. */
  shared: number;
  readonly high: Uint32Array;
  readonly low: Uint32Array;
  readonly addresses: Uint32Array;
  /** Which `LeafSlab` holds this leaf's memory: an index into the list of slabs in `MemtableIndex`. */
  slab: number;
  readonly slabPlace: number;
  count: number;
}

export const leafPlaces = 256;
const leavesPerSlab = 64;
const wordBytes = 4;
/** Bytes per entry of a leaf: a 4-byte address and 8 cached bytes of the key. */
const placeBytes = 3 * wordBytes;
const slabBytes = leavesPerSlab * leafPlaces * placeBytes;

/**
 * A group of leaves of a memtable's index that are allocated together, and that later memtables reuse. Each leaf holds a
 * list of the addresses of memtable entries. These lists are in shared memory, so that the worker thread can read them for a
 * flush.
 */
export class LeafSlab {
  readonly addresses: SharedArrayBuffer;
  readonly leaves: readonly Leaf[];

  /** `isFirst` marks a memtable's first slab, which gets only one leaf so that small stores use little memory. */
  constructor(isFirst: boolean) {
    const count = isFirst ? 1 : leavesPerSlab;
    const leafBytes = leafPlaces * wordBytes;
    this.addresses = new SharedArrayBuffer(count * leafBytes);
    const heads = new ArrayBuffer(2 * count * leafBytes);
    this.leaves = Array.from({ length: count }, (_, slabPlace) => ({
      shared: 0,
      high: new Uint32Array(heads, 2 * slabPlace * leafBytes, leafPlaces),
      low: new Uint32Array(heads, (2 * slabPlace + 1) * leafBytes, leafPlaces),
      addresses: new Uint32Array(this.addresses, slabPlace * leafBytes, leafPlaces),
      slab: 0,
      slabPlace,
      count: 0,
    }));
  }
}

/**
 * Keeps the slabs (`LeafSlab`) of released memtables, so that new memtables can reuse them. The garbage collector would be
 * slow to free such long-lived objects.
 */
export class LeafPool {
  readonly #free: LeafSlab[] = [];
  #slabsMax: number;

  /** The pool keeps at most `bytesMax` bytes of free slabs for reuse. */
  constructor(bytesMax: number) {
    this.#slabsMax = Math.floor(bytesMax / slabBytes);
  }

  resize(bytesMax: number): void {
    this.#slabsMax = Math.floor(bytesMax / slabBytes);
    this.shrinkTo(bytesMax);
  }

  shrinkTo(bytes: number): void {
    this.#free.splice(Math.floor(bytes / slabBytes));
  }

  take(): LeafSlab {
    return this.#free.pop() ?? new LeafSlab(false);
  }

  /**
   * Adds `slabs` to the pool for reuse, until the pool is full. Skips slabs smaller than the standard size. Call this only
   * when no thread uses `slabs` any more.
   */
  give(slabs: readonly LeafSlab[]): void {
    for (const slab of slabs) {
      if (this.#free.length >= this.#slabsMax) return;
      if (slab.leaves.length === leavesPerSlab) this.#free.push(slab);
    }
  }
}

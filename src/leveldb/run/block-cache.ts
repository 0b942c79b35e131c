import { pageBlockBytes, sqlitePageBytes } from "../../env/tables/tables.ts";
import type { Bytes } from "../../lib/bytes.ts";
import type { RowBlock } from "./block.ts";

/** Slots per set of the set-associative block cache. */
const ways = 4;

/**
 * When the cache has no free slot for a block, only every 31st cache miss evicts an old block and caches the new one. So a
 * block that is read often gets cached soon, and a block that is read only once is rarely cached.
 */
const missesPerAdmission = 31;

/**
 * Caches verified blocks by file and block number. The cache is set-associative: each block belongs to one set of four
 * slots. If that set is full, a new block replaces the oldest one in it. More blocks are evicted if the cache would exceed
 * `bytesMax`.
 *
 * A block with only one row is not cached if it is larger than a page of the table file.
 */
export class BlockCache {
  readonly #sets: number;
  /** For each slot, the numbers of its file and of its block. One number could not hold both exactly. */
  readonly #files: Float64Array;
  readonly #numbers: Uint32Array;
  readonly #blocks: (RowBlock | undefined)[];
  /**
   * For each slot, the buffer that holds the slot's block. When the block is evicted, the cache may reuse the buffer for a
   * new block. Undefined if the buffer must not be reused, for example because `get` has given the block to a caller.
   */
  readonly #pages: (Bytes | undefined)[];
  /** For each set of four slots: which of its slots (0 to 3) to evict next. */
  readonly #next: Uint8Array;
  readonly #bytesMax: number;
  #bytes = 0;
  /** The next slot of `#blocks` to empty when the cache exceeds `#bytesMax`. It moves through the slots round-robin. */
  #hand = 0;
  #misses = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#sets = Math.floor(bytesMax / pageBlockBytes / ways);
    this.#files = new Float64Array(this.#sets * ways);
    this.#numbers = new Uint32Array(this.#sets * ways);
    this.#blocks = new Array(this.#sets * ways).fill(undefined);
    this.#pages = new Array(this.#sets * ways).fill(undefined);
    this.#next = new Uint8Array(this.#sets);
  }

  /** Approximate memory in use, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the cached block, or undefined on a miss. The returned block stays valid even after it is evicted. */
  get(file: number, block: number): RowBlock | undefined {
    const at = this.#slotOf(file, block);
    if (at === -1) return undefined;
    this.#pages[at] = undefined;
    return this.#blocks[at];
  }

  /** Like `get`, but the returned block is valid only until the next call of `admit`, which may reuse its buffer. */
  borrow(file: number, block: number): RowBlock | undefined {
    const at = this.#slotOf(file, block);
    return at === -1 ? undefined : this.#blocks[at];
  }

  /**
   * Decides after a cache miss whether to cache the block. If so, returns a buffer to read it into, otherwise undefined.
   * Reuses the buffer of an evicted block if possible, so that unused buffers do not pile up until a garbage collection.
   */
  admit(file: number, block: number): Bytes | undefined {
    if (this.#sets === 0) return undefined;
    const set = this.#setOf(file, block);
    const at = set * ways + this.#next[set]!;
    if (this.#blocks[at] !== undefined && ++this.#misses % missesPerAdmission !== 0) return undefined;
    const page = this.#pages[at] ?? new Uint8Array(sqlitePageBytes);
    this.#empty(at);
    return page;
  }

  /**
   * Adds the block `rows` to the cache. `page` is the buffer from `admit` into which the block was read. Passing it lets the
   * cache reuse the buffer after evicting the block, which overwrites the data of `rows`. So omit `page` if you keep using
   * `rows`.
   */
  add(file: number, block: number, rows: RowBlock, page?: Bytes): void {
    const bytes = memoryOf(rows);
    if (this.#sets === 0 || bytes > (rows.count === 1 ? pageBlockBytes : this.#bytesMax)) return;
    const set = this.#setOf(file, block);
    const at = set * ways + this.#next[set]!;
    this.#next[set] = (this.#next[set]! + 1) % ways;
    this.#empty(at);
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax) {
      this.#empty(this.#hand);
      this.#hand = (this.#hand + 1) % this.#blocks.length;
    }
    this.#files[at] = file;
    this.#numbers[at] = block;
    this.#blocks[at] = rows;
    this.#pages[at] = page;
  }

  #slotOf(file: number, block: number): number {
    if (this.#sets === 0) return -1;
    const first = this.#setOf(file, block) * ways;
    for (let at = first; at < first + ways; at++)
      if (this.#files[at] === file && this.#numbers[at] === block) return at;
    return -1;
  }

  #empty(at: number): void {
    const rows = this.#blocks[at];
    if (rows === undefined) return;
    this.#bytes -= memoryOf(rows);
    this.#blocks[at] = undefined;
    this.#pages[at] = undefined;
    this.#files[at] = -1;
  }

  #setOf(file: number, block: number): number {
    return ((Math.imul(file, 0x9e3779b1) ^ Math.imul(block, 0x85ebca6b)) >>> 0) % this.#sets;
  }
}

/** Returns the bytes of memory that a cached block uses. Even a small block occupies a buffer of one whole page. */
function memoryOf(rows: RowBlock): number {
  return Math.max(rows.bytes.length, pageBlockBytes);
}

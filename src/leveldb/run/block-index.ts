/**
 * A table file's index maps a key to its block. For each pair of adjacent blocks it stores a separator: a short key at
 * or after the last key of the first block, and before the first key of the second. The encoding is:
 *
 *     index = count:u32 end:u32[count] separator[count] [lastSequence:u53[count]]
 *
 * The `count` separators are concatenated. Separator i follows block i, and ends at offset end[i] of the concatenation.
 * Only the section `older` of a split file has `lastSequence`: that of the last row of block i.
 */
import { type Bytes, compareRange, copyBytes } from "../../lib/bytes.ts";
import { ByteWriter, DecodeError, readU32 } from "../../lib/codec.ts";
import { headOf } from "../key-head.ts";

/**
 * An index should take at most a 32nd of the size of its blocks. But long keys that differ only at their end, and the
 * versions of a long key, have separators of their own length.
 */
export const blockBytesPerIndexByte = 32;
/** A truncated index keeps this many bytes of each separator. */
const truncatedBytes = 64;

/**
 * Builds a table file's index while the file is written. The index holds one separator for each pair of adjacent blocks: a
 * short key that sorts between the two blocks.
 */
export class BlockIndexBuilder {
  readonly #ends: number[] = [];
  readonly #separators = new ByteWriter(1024);
  readonly #sequences = new ByteWriter();

  get separatorBytes(): number {
    return this.#separators.length;
  }

  /**
   * Adds the index key that separates two adjacent blocks. The earlier block ends with the key `last`, and the later
   * block begins with the key `first`.
   */
  add(last: Bytes, first: Bytes, lastSequence?: number): void {
    if (lastSequence !== undefined) this.#sequences.u53(lastSequence);
    this.#separators.raw(separatorOf(last, first));
    this.#ends.push(this.#separators.length);
  }

  finish(): Bytes {
    const index = new ByteWriter(
      8 + 4 * this.#ends.length + this.#separators.length + this.#sequences.length,
    );
    index.u32(this.#ends.length);
    for (const end of this.#ends) index.u32(end);
    index.raw(this.#separators.view());
    index.raw(this.#sequences.view());
    return index.take();
  }
}

export class BlockIndex {
  /** Number of blocks. */
  readonly blocks: number;
  readonly #bytes: Bytes;
  readonly #separatorsAt: number;
  readonly #ends: Uint32Array;
  /**
   * These two fields speed up the search among the separators (the keys that mark the borders between blocks). `#shared` is
   * the length of the prefix that all keys of the file share. `#heads` holds the next four bytes of each separator. A search
   * compares these four bytes first, and whole keys only if they are equal.
   */
  readonly #shared: number;
  readonly #heads: Uint32Array;
  /** In a truncated index, the offset in a key at which the kept bytes begin. Otherwise -1. */
  #keptFrom = -1;

  /**
   * Decodes the index from `payload`. `sharedBytes` is the length of the prefix that all keys of the file share. Throws
   * DecodeError if the index is corrupt.
   */
  constructor(payload: Bytes, sharedBytes: number) {
    if (payload.length < 4) throw new DecodeError("the index of its blocks is missing");
    const count = readU32(payload, 0);
    this.#separatorsAt = 4 + 4 * count;
    if (this.#separatorsAt > payload.length) throw new DecodeError("the index of its blocks ends early");
    this.#bytes = payload;
    this.blocks = count + 1;
    this.#shared = sharedBytes;
    this.#ends = new Uint32Array(count);
    this.#heads = new Uint32Array(count);
    for (let at = 0; at < count; at++) {
      this.#ends[at] = this.#separatorsAt + readU32(payload, 4 + 4 * at);
      this.#heads[at] = headOf(payload, this.#startOf(at) + sharedBytes, this.#ends[at]!);
    }
  }

  get bytes(): number {
    return this.#bytes.length + 8 * this.#ends.length;
  }

  /**
   * Returns a copy that keeps only the first bytes of each separator after the file's common prefix. Its size does not
   * depend on the length of the keys, but it cannot tell the blocks of keys apart that differ only in later bytes.
   */
  truncated(): BlockIndex {
    const payload = new ByteWriter();
    const separators = new ByteWriter();
    payload.u32(this.blocks - 1);
    for (const [at, end] of this.#ends.entries()) {
      const start = this.#startOf(at) + this.#shared;
      separators.raw(this.#bytes.subarray(start, Math.min(end, start + truncatedBytes)));
      payload.u32(separators.length);
    }
    payload.raw(separators.view());
    payload.raw(this.#bytes.subarray(this.#startOf(this.blocks - 1)));
    const index = new BlockIndex(copyBytes(payload.view()), 0);
    index.#keptFrom = this.#shared;
    return index;
  }

  /** Whether the index compares all of `key`. If not, it treats all keys with the same kept bytes as versions of one key. */
  isExactFor(key: Bytes): boolean {
    return this.#keptFrom === -1 || key.length < this.#keptFrom + truncatedBytes;
  }

  /**
   * Returns the number of the first block that may contain a version of `key`. `key` must begin with the common prefix of
   * all keys in the file, because most comparisons skip that prefix.
   */
  blockOf(key: Bytes): number {
    return this.#firstBlock(this.#comparedPartOf(key), 0);
  }

  /**
   * Returns the number of the last block that may contain a version of the key. Differs from `blockOf` when the key's
   * versions may span several blocks. The key must begin with the prefix that all keys of the file share.
   */
  lastBlockOf(key: Bytes): number {
    return this.#firstBlock(this.#comparedPartOf(key), 1);
  }

  /** Whether the versions of `key` may go on after this block. */
  endsInside(block: number, key: Bytes): boolean {
    return (
      block < this.blocks - 1 &&
      compareRange(this.#bytes, this.#startOf(block), this.#ends[block]!, this.#comparedPartOf(key)) === 0
    );
  }

  /** Returns the sequence number of the last row of any block but the last one, if the index has these. */
  lastSequenceOf(block: number): number | undefined {
    const at = this.#startOf(this.blocks - 1) + 8 * block;
    return at + 8 > this.#bytes.length
      ? undefined
      : readU32(this.#bytes, at) + readU32(this.#bytes, at + 4) * 2 ** 32;
  }

  /** Returns the first block whose upper bound is >= `key` (if `wanted` is 0) or > `key` (if `wanted` is 1). */
  #firstBlock(key: Bytes, wanted: 0 | 1): number {
    const bytes = this.#bytes;
    const keyHead = headOf(key, this.#shared, key.length);
    let from = 0;
    let to = this.blocks - 1;
    // Speed up the binary search by skipping bytes that are known to be equal. `sharedBelow` is the length of the common
    // prefix of `key` and the index key just below the search range. `sharedAbove` is the same for the index key just above
    // it. The index is sorted, so every key in the range begins with the shorter of these two prefixes.
    let sharedBelow = this.#shared;
    let sharedAbove = this.#shared;
    while (from < to) {
      const middle = (from + to) >>> 1;
      let shared = Math.min(sharedBelow, sharedAbove);
      let difference = shared < this.#shared + 4 ? this.#heads[middle]! - keyHead : 0;
      if (difference === 0) {
        const start = this.#startOf(middle);
        const length = this.#ends[middle]! - start;
        const limit = Math.min(length, key.length);
        while (shared < limit && bytes[start + shared] === key[shared]) shared++;
        difference = shared < limit ? bytes[start + shared]! - key[shared]! : length - key.length;
      }
      if (difference < wanted) {
        from = middle + 1;
        sharedBelow = Math.max(sharedBelow, shared);
      } else {
        to = middle;
        sharedAbove = Math.max(sharedAbove, shared);
      }
    }
    return from;
  }

  #comparedPartOf(key: Bytes): Bytes {
    return this.#keptFrom === -1 ? key : key.subarray(this.#keptFrom, this.#keptFrom + truncatedBytes);
  }

  #startOf(at: number): number {
    return at === 0 ? this.#separatorsAt : this.#ends[at - 1]!;
  }
}

/** Returns how many leading bytes two keys share. */
export function sharedBytesOf(a: Bytes, b: Bytes): number {
  const limit = Math.min(a.length, b.length);
  let shared = 0;
  while (shared < limit && a[shared] === b[shared]) shared++;
  return shared;
}

/**
 * Returns a short separator between two blocks, with `last` <= separator < `first`. `last` is the last key of a block, and
 * `first` is the first key of the next block. If both keys are equal (two versions of one key), returns that key.
 */
export function separatorOf(last: Bytes, first: Bytes): Bytes {
  const limit = Math.min(last.length, first.length);
  const shared = sharedBytesOf(last, first);
  // If `last` is a prefix of `first`, every separator must begin with `last`. So `last` itself is the shortest one.
  if (shared === limit) return copyBytes(last);
  if (last[shared]! + 1 < first[shared]!) {
    const separator = last.slice(0, shared + 1);
    separator[shared]!++;
    return separator;
  }
  // The keys first differ at index `shared`, but no byte value fits between `last[shared]` and `first[shared]`. So increment
  // a later byte of `last`, and cut off the rest. Example: `last` = "abx" and `first` = "b" give the separator "ac".
  for (let at = shared + 1; at < last.length; at++)
    if (last[at]! < 0xff) {
      const separator = last.slice(0, at + 1);
      separator[at]!++;
      return separator;
    }
  return copyBytes(last);
}

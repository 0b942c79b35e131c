/**
 * The expiry index lists the keys that have a time to live, sorted by approximate expiry time. Its rows are in the store.
 *
 *     "t", timeMs u64 (big endian), key   ->  spanBits u8
 *
 * A row says: this key was given an expiry from `timeMs` (wall time, included) to `timeMs + 2 ** spanBits` (excluded). A
 * later put or deletion leaves the row in place, so only the key's own record has the true expiry time. Example, "a" expires
 * between 300 and 316: 74 000000000000012C 61 -> 04.
 */
import { hashKey } from "../../leveldb/key-hash.ts";
import { type Bytes, compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { expiryPrefix } from "../keys.ts";
import type { Store } from "../store.ts";

const keyOffset = 9;
/** The precision of the expiry index: it rounds an expiry time down by at most 1/16 of the key's remaining time to live. */
const spansPerTtl = 16;

/** The lowest possible key of the expiry index. A scan starts here when the first row is not known. */
export const expiryIndexStart: Bytes = expiryRowKey(0, emptyBytes);

export class ExpiryIndex {
  readonly #store: Store;
  #walkFrom: Bytes = emptyBytes;
  #firstMs = Number.POSITIVE_INFINITY;

  constructor(store: Store) {
    this.#store = store;
  }

  /**
   * The store key at which the next scan for expired keys starts; empty if the index is empty. All index rows before this
   * key are deleted, so starting here avoids reading their tombstones. The position is part of the replicated state.
   */
  get walkFrom(): Bytes {
    return this.#walkFrom;
  }

  /** Sets where the next scan starts. Throws DecodeError if `row` is neither empty nor a valid key of the expiry index. */
  set walkFrom(row: Bytes) {
    this.#firstMs = row.length === 0 ? Number.POSITIVE_INFINITY : timeOfRow(row);
    this.#walkFrom = row;
  }

  /** No key expires before this wall time, in ms. Infinity if the index is empty. */
  get firstMs(): number {
    return this.#firstMs;
  }

  get isEmpty(): boolean {
    return this.#walkFrom.length === 0;
  }

  /**
   * Adds a row for a key that expires at the wall time `expires`. The time is rounded down by up to a sixteenth of
   * `remainingMs`, so that frequent puts of one key share few rows. The key's hash shifts the rounding boundaries, so that
   * the rows of many keys do not all become due at once.
   */
  add(key: Bytes, expires: number, remainingMs: number, revision: number): void {
    let [spanBits, spanMs] = [0, 1];
    for (; 2 * spanMs * spansPerTtl <= remainingMs; spanMs *= 2) spanBits++;
    const row = expiryRowKey(expires - ((expires + hashKey(key)) % spanMs), key);
    this.#store.put(row, Uint8Array.of(spanBits), revision);
    if (this.isEmpty || compareBytes(row, this.#walkFrom) < 0) this.walkFrom = row;
  }
}

/** Extracts the wall time, in ms, from a key of the expiry index. Throws DecodeError. */
export function timeOfRow(row: Bytes): number {
  if (row[0] !== expiryPrefix || row.length < keyOffset)
    throw new DecodeError("a row of the expiry index has no time");
  let timeMs = 0;
  for (let at = 1; at < keyOffset; at++) timeMs = timeMs * 256 + row[at]!;
  return timeMs;
}

/** Extracts the client's key from a key of the expiry index. Returns a copy, which for short keys is faster than a view. */
export function keyOfRow(row: Bytes): Bytes {
  return row.slice(keyOffset);
}

/**
 * A row of the expiry index stands for an interval of expiry times. Returns whether `expires` lies in that interval. `row`
 * and `value` are the row's key and value in the store.
 */
export function rowCovers(row: Bytes, value: Bytes, expires: number): boolean {
  const afterMs = expires - timeOfRow(row);
  return afterMs >= 0 && afterMs < 2 ** value[0]!;
}

function expiryRowKey(timeMs: number, key: Bytes): Bytes {
  const row = new Uint8Array(keyOffset + key.length);
  row[0] = expiryPrefix;
  for (let at = keyOffset - 1, rest = timeMs; at > 0; at--, rest = Math.floor(rest / 256))
    row[at] = rest % 256;
  row.set(key, keyOffset);
  return row;
}

/**
 * The expiry index tells when to look at a key with a time to live. Its rows are in the store, in the order of their times.
 *
 *     "t", timeMs u64 (big endian), key   ->  spanBits u8
 *
 * A row says: this key was given an expiry from `timeMs` (wall time, included) to `timeMs + 2 ** spanBits` (excluded). The
 * key may have changed since. Only its record says whether it expires. Example, "a" expires between 300 and 316:
 * 74 000000000000012C 61 -> 04.
 */
import { hashKey } from "../../leveldb/key-hash.ts";
import { type Bytes, compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { expiryPrefix } from "../keys.ts";
import type { Store } from "../store.ts";

const keyOffset = 9;
/** The span of a row is at most this part of the key's remaining time. */
const spansPerTtl = 16;

/** A place before all rows. A walk can begin there when the first row is not known. */
export const expiryIndexStart: Bytes = expiryRowKey(0, emptyBytes);

export class ExpiryIndex {
  readonly #store: Store;
  #walkFrom: Bytes = emptyBytes;
  #firstMs = Number.POSITIVE_INFINITY;

  constructor(store: Store) {
    this.#store = store;
  }

  /**
   * No row comes before this key of the store. Empty when there are no rows. A walk begins here, so that it does not pass
   * the rows that earlier walks have deleted. This key is a part of the replicated state.
   */
  get walkFrom(): Bytes {
    return this.#walkFrom;
  }

  /** Throws DecodeError when no row can have this key. */
  set walkFrom(row: Bytes) {
    this.#firstMs = row.length === 0 ? Number.POSITIVE_INFINITY : timeOfRow(row);
    this.#walkFrom = row;
  }

  /** No key expires before this wall time, in ms. Infinity when there are no rows. */
  get firstMs(): number {
    return this.#firstMs;
  }

  get isEmpty(): boolean {
    return this.#walkFrom.length === 0;
  }

  /**
   * Adds a row for a key that expires at the wall time `expires`. The time is rounded down by up to a sixteenth of
   * `remainingMs`, so that frequent puts of one key share few rows. The steps of the rounding begin at another time for
   * each key. Otherwise the rows of all puts of an hour could become due at one moment.
   */
  add(key: Bytes, expires: number, remainingMs: number, revision: number): void {
    let [spanBits, spanMs] = [0, 1];
    for (; 2 * spanMs * spansPerTtl <= remainingMs; spanMs *= 2) spanBits++;
    const row = expiryRowKey(expires - ((expires + hashKey(key)) % spanMs), key);
    this.#store.put(row, Uint8Array.of(spanBits), revision);
    if (this.isEmpty || compareBytes(row, this.#walkFrom) < 0) this.walkFrom = row;
  }
}

/** Returns the wall time in the key of a row, in ms. Throws DecodeError. */
export function timeOfRow(row: Bytes): number {
  if (row[0] !== expiryPrefix || row.length < keyOffset)
    throw new DecodeError("a row of the expiry index has no time");
  let timeMs = 0;
  for (let at = 1; at < keyOffset; at++) timeMs = timeMs * 256 + row[at]!;
  return timeMs;
}

/** Returns the client's key in the key of a row. For a short key, a copy takes less time than a view. */
export function keyOfRow(row: Bytes): Bytes {
  return row.slice(keyOffset);
}

/** Whether a row with this key and value stands for the wall time `expires`. */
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

/**
 * The expiry index lists the keys that have a time to live, sorted by approximate expiry time. Its rows are in the store.
 *
 *     "t", timeMs u64 (big endian), key   ->  spanBits u8
 *
 * The key expires at the wall time `timeMs`, or less than `2 ** spanBits` ms later.
 * Example: 74 000000000000012C 61 -> 04 says that "a" expires at 300 to 315 ms.
 *
 * A row may be outdated, because later puts and deletes leave it in place until the command `sweep` removes it. The key's
 * own record has the true expiry time.
 */

import { type Bytes, compareBytes, emptyBytes, successorOf } from "../../lib/bytes.ts";
import { ColdRead } from "../../lib/cold-read.ts";
import { hashKey } from "../../lib/key-hash.ts";
import { expiryKeyOffset, expiryPrefix, timeOfRow } from "../../wire/expiry-row.ts";
import { expireBytesMax, sweptRowsMax } from "../../wire/state-limits.ts";
import { userKey } from "../keys.ts";
import type { StateStore } from "../state-store.ts";

/**
 * The expiry index rounds a key's expiry time down, by at most the remaining time to live divided by this number. Repeated
 * puts of the key then often get the same rounded time, so they need no new row in the index.
 */
const spansPerTtl = 16;

/** The lowest possible key of the expiry index. After a backup is restored, the scan for expired keys starts here. */
export const expiryIndexStart: Bytes = expiryRowKey(0, emptyBytes);

export class ExpiryIndex {
  /** How many rows this process has added for the future, and removed. Not replicated. */
  addedCount = 0;
  removedCount = 0;
  readonly #store: StateStore;
  #walkFrom: Bytes = emptyBytes;
  #firstMs = Number.POSITIVE_INFINITY;

  constructor(store: StateStore) {
    this.#store = store;
  }

  /**
   * The key of the expiry index at which the next scan for expired keys starts. It is empty if the index is empty. All rows
   * before this key are deleted, so starting here skips their tombstones. This key is part of the replicated state.
   */
  get walkFrom(): Bytes {
    return this.#walkFrom;
  }

  /**
   * Sets the key of the expiry index at which the next scan for expired keys starts. Throws DecodeError if `row` is neither
   * empty nor a key of that index.
   */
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
   * Adds an index row for a key that expires at the wall time `expires`, which is `remainingMs` from now.
   *
   * The row holds the expiry time rounded down, by at most `remainingMs` / 16. Repeated puts of the key then often get the
   * same time, and share one row. The rounding uses an offset from the key's hash, so that different keys are not all
   * rounded to the same time.
   */
  add(key: Bytes, expires: number, remainingMs: number, revision: number): void {
    let [spanBits, spanMs] = [0, 1];
    for (; 2 * spanMs * spansPerTtl <= remainingMs; spanMs *= 2) spanBits++;
    const row = expiryRowKey(expires - ((expires + hashKey(key)) % spanMs), key);
    this.#store.put(row, Uint8Array.of(spanBits), revision);
    if (remainingMs > 0) this.addedCount++;
    if (this.isEmpty || compareBytes(row, this.#walkFrom) < 0) this.walkFrom = row;
  }

  remove(row: Bytes, revision: number): void {
    this.#store.delete(row, revision);
    this.removedCount++;
  }

  /** Whether the index has this row, although its key does not expire in the time that the row covers. */
  isOutdated(row: Bytes): boolean {
    const value = this.#store.get(row);
    return (
      value !== undefined && !rowCovers(row, value, this.#store.getHead(userKey(keyOfRow(row)))?.expires)
    );
  }

  /** Looks at the rows from `from` on, as long as `mayGoOn` allows and no read is cold. Changes nothing. */
  findOutdated(from: Bytes, mayGoOn: () => boolean): OutdatedRows {
    const found: OutdatedRows = { rows: [], keptCount: 0, next: undefined };
    const iterator = this.#store.newIterator({ showsDeletions: true });
    let bytes = 0;
    let next = from;
    try {
      for (iterator.seek(from); iterator.valid() && iterator.key()[0] === expiryPrefix; iterator.next()) {
        const row = iterator.key().slice();
        if (found.rows.length === sweptRowsMax || bytes >= expireBytesMax || !mayGoOn())
          return { ...found, next: row };
        next = row;
        if (!iterator.isDeleted()) {
          const { expires, valueBytes = 0 } = this.#store.getHead(userKey(keyOfRow(row))) ?? {};
          bytes += row.length + valueBytes;
          if (rowCovers(row, iterator.value(), expires)) found.keptCount++;
          else found.rows.push(row);
        }
        next = successorOf(row);
      }
      return found;
    } catch (error) {
      if (error instanceof ColdRead) return { ...found, next };
      throw error;
    } finally {
      iterator.close();
    }
  }
}

export interface OutdatedRows {
  readonly rows: Bytes[];
  /** How many rows were looked at and are still needed. */
  keptCount: number;
  /** The first row that was not looked at; undefined at the end of the index. */
  readonly next: Bytes | undefined;
}

/** Extracts the client's key from a key of the expiry index. Returns a copy, which for short keys is faster than a view. */
export function keyOfRow(row: Bytes): Bytes {
  return row.slice(expiryKeyOffset);
}

/**
 * Whether the time `expires` lies in the time interval that a row of the expiry index covers. `row` is the row's key, and
 * contains the start of the interval. `value` is the row's value: the interval is `2 ** value[0]` ms long.
 */
export function rowCovers(row: Bytes, value: Bytes, expires: number | undefined): boolean {
  if (expires === undefined) return false;
  const afterMs = expires - timeOfRow(row);
  return afterMs >= 0 && afterMs < 2 ** value[0]!;
}

/** Returns the key and the value of a row that covers exactly the time `expires`. */
export function exactExpiryRow(key: Bytes, expires: number): [Bytes, Bytes] {
  return [expiryRowKey(expires, key), Uint8Array.of(0)];
}

function expiryRowKey(timeMs: number, key: Bytes): Bytes {
  const row = new Uint8Array(expiryKeyOffset + key.length);
  row[0] = expiryPrefix;
  for (let at = expiryKeyOffset - 1, rest = timeMs; at > 0; at--, rest = Math.floor(rest / 256))
    row[at] = rest % 256;
  row.set(key, expiryKeyOffset);
  return row;
}

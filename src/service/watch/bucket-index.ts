import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import { type KeyRange, rangeOfPrefix } from "../../wire/key-range.ts";
import { Bucket } from "./watcher.ts";

/**
 * The maximum length of a key prefix in `BucketIndex`, which groups watchers by prefix. Longer prefixes are truncated.
 * Finding the watchers of a key takes one lookup per prefix length in use, so this limits the number of lookups.
 */
const prefixBytesMax = 128;

/**
 * A hash table of watched key prefixes that are all `length` bytes long. It maps the hash of a prefix to the group of
 * watchers (`Bucket`) for that prefix.
 */
interface Table {
  readonly length: number;
  /**
   * True if each watcher in this table watches exactly one key. False if each watches a range of keys with a common prefix.
   */
  readonly isWhole: boolean;
  readonly buckets: Map<number, Bucket>;
}

/**
 * Finds the watchers of a changed key. Watchers with the same key prefix share a `Bucket`. A search does one hash lookup per
 * prefix length in use. Example: if "a/" and "user/" are watched, it looks up the first 2 and the first 5 bytes of the key.
 *
 * The search may return false positives. So each watcher must still check that the key is in its range.
 */
export class BucketIndex {
  /** Each table holds the watched key prefixes of one length. Tables with shorter prefixes come first. */
  readonly #tables: Table[] = [];
  /** The serial number of the newest `Bucket` (a group of watchers with the same key prefix). The first one has number 1. */
  lastNumber = 0;

  /**
   * Call this for each new watcher of `range`. Returns its bucket: the group of watchers with the same key prefix. If the
   * bucket does not exist, creates it. The new bucket collects events from the revision `since` on.
   */
  join(range: KeyRange, since: number): Bucket {
    const { buckets, length } = this.#tableOf(range);
    const hash = hashOf(range.start, 0, length, 0);
    const bucket = buckets.get(hash) ?? new Bucket(++this.lastNumber, since);
    buckets.set(hash, bucket);
    bucket.watcherCount++;
    return bucket;
  }

  leave(range: KeyRange, bucket: Bucket): void {
    if (--bucket.watcherCount > 0) return;
    const table = this.#tableOf(range);
    table.buckets.delete(hashOf(range.start, 0, table.length, 0));
    if (table.buckets.size === 0) this.#tables.splice(this.#tables.indexOf(table), 1);
  }

  /**
   * Returns the groups of watchers to notify when `key` changes, or undefined if there are none. The search compares only
   * hashes of key prefixes, so each watcher must still check that `key` is in its range.
   */
  find(key: Bytes): Bucket[] | undefined {
    let found: Bucket[] | undefined;
    let hash = 0;
    let hashed = 0;
    for (const { length, isWhole, buckets } of this.#tables) {
      if (length > key.length) break;
      if (isWhole && length < key.length) continue;
      hash = hashOf(key, hashed, length, hash);
      hashed = length;
      const bucket = buckets.get(hash);
      if (bucket === undefined) continue;
      found ??= [];
      found.push(bucket);
    }
    return found;
  }

  #tableOf(range: KeyRange): Table {
    const { start, end } = range;
    const length = sharedLength(range);
    const isWhole = length === start.length && end?.length === length + 1 && end[length] === 0;
    const known = this.#tables.find((table) => table.length === length && table.isWhole === isWhole);
    if (known !== undefined) return known;
    const table = { length, isWhole, buckets: new Map() };
    this.#tables.push(table);
    this.#tables.sort((a, b) => a.length - b.length);
    return table;
  }
}

/** Returns the length of a prefix that all keys in the range share, at most `prefixBytesMax`. */
function sharedLength({ start, end }: KeyRange): number {
  if (end === undefined) return 0;
  const most = Math.min(start.length, prefixBytesMax);
  const afterPrefix = rangeOfPrefix(start.subarray(0, most)).end;
  if (afterPrefix === undefined || compareBytes(end, afterPrefix) <= 0) return most;
  let length = 0;
  while (length < most && start[length] === end[length]) length++;
  return length;
}

/** Returns the hash of the first `end` bytes of `key`. Continues from `before`, the hash of the first `start` bytes. */
function hashOf(key: Bytes, start: number, end: number, before: number): number {
  let hash = before;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ key[at]!, 0x0100_0193);
  return hash;
}

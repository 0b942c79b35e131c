import { type KeyRange, rangeOfPrefix } from "../../kv/key-range.ts";
import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import { Bucket } from "./watcher.ts";

/** Watchers are indexed by a key prefix of at most this many bytes. This bounds the cost of matching a changed key. */
const prefixBytesMax = 128;

/**
 * A `Bucket` groups watchers with a common key prefix. A `Table` holds buckets whose prefix has `length` bytes, indexed by
 * the hash of the prefix.
 */
interface Table {
  readonly length: number;
  /** True if a changed key must equal the watched key. False if it only has to begin with the watched prefix. */
  readonly isWhole: boolean;
  readonly buckets: Map<number, Bucket>;
}

/**
 * Finds the watchers of a changed key. Watchers are grouped into `Bucket`s by key prefix, so a search takes one hash lookup
 * per distinct prefix length. False positives are possible: each watcher must still check its own range.
 */
export class BucketIndex {
  /** Sorted by `Table.length`. */
  readonly #tables: Table[] = [];
  /** The `Bucket.number` of the most recently created bucket. */
  lastNumber = 0;

  /**
   * Watchers with the same key prefix share a bucket, which collects their events. Counts a new watcher of `range` in its
   * bucket, and returns the bucket. A new bucket collects events from the revision `since` on.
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

  /** Returns the groups of watchers (buckets) whose ranges may contain `key`. Returns undefined if there are none. */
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

/** Extends `before`, the hash of the first `start` bytes of `key`, to the hash of its first `end` bytes. */
function hashOf(key: Bytes, start: number, end: number, before: number): number {
  let hash = before;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ key[at]!, 0x0100_0193);
  return hash;
}

import { type KeyRange, rangeOfPrefix } from "../../kv/key-range.ts";
import { type Bytes, compareBytes } from "../../lib/bytes.ts";
import { Bucket } from "./watcher.ts";

/** Only this many bytes of a key choose its buckets. So the work for one changed key has a limit. */
const prefixBytesMax = 128;

/** The buckets whose prefixes have one length, by the hash of the prefix. */
interface Table {
  readonly length: number;
  /** Whether the buckets are for single keys. Then longer keys do not belong to them. */
  readonly isWhole: boolean;
  readonly buckets: Map<number, Bucket>;
}

/**
 * Finds the buckets that a changed key belongs to. That takes one look-up for each length of the watched prefixes, however
 * many watches there are. A bucket may get keys that none of its watchers wants, so each watcher still checks its range.
 */
export class BucketIndex {
  /** Sorted by length. */
  readonly #tables: Table[] = [];
  /** The number of the newest bucket. */
  lastNumber = 0;

  /** Counts a watcher of this range, and returns its bucket. A new bucket gets the events from the revision `since` on. */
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

  /** Returns the buckets of a key, or undefined when it has none. */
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

/** Returns a number of bytes at the beginning of `start` with which all keys of the range begin. */
function sharedLength({ start, end }: KeyRange): number {
  if (end === undefined) return 0;
  const most = Math.min(start.length, prefixBytesMax);
  const afterPrefix = rangeOfPrefix(start.subarray(0, most)).end;
  if (afterPrefix === undefined || compareBytes(end, afterPrefix) <= 0) return most;
  let length = 0;
  while (length < most && start[length] === end[length]) length++;
  return length;
}

/** Continues the hash of the bytes before `start` up to `end`. */
function hashOf(key: Bytes, start: number, end: number, before: number): number {
  let hash = before;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ key[at]!, 0x0100_0193);
  return hash;
}

import type { Bytes } from "../../lib/bytes.ts";
import { successorOf } from "../../lib/bytes.ts";
import type { KVClient, ScannedRecord, ScanOptions } from "../kv-client.ts";
import { type ClusterRange, contains } from "./level-keys.ts";

/**
 * How many rows a cursor prefetches in its first scan, and again after each seek. The number is small because many callers
 * read only a few rows. Each further scan fetches `scanGrowth` times as many.
 */
const firstScanRows = 32;
const scanGrowth = 16;
/** `take` stops collecting rows once they total this many bytes. This bounds memory use when values are large. */
const takenBytesMax = 1024 * 1024;

export interface CursorOptions extends Pick<ScanOptions, "reverse" | "keysOnly" | "signal"> {
  readonly range: ClusterRange;
  readonly revision: Promise<number>;
  /** The maximum number of rows that the cursor returns over its lifetime. May be Infinity. */
  readonly limit: number;
}

/**
 * Iterates over a key range at a fixed revision. The position is kept only in the client, so it survives server failures.
 */
export class ClusterCursor {
  readonly #client: KVClient;
  readonly #options: CursorOptions;
  /** The part of the range that `take` has not returned yet. Undefined when the cursor is exhausted. */
  #rest: ClusterRange | undefined;
  #rowsLeft: number;
  #nextScanRows = firstScanRows;
  #scan: { readonly rows: AsyncIterator<ScannedRecord, undefined>; rowsLeft: number } | undefined;

  constructor(client: KVClient, options: CursorOptions) {
    this.#client = client;
    this.#options = options;
    this.#rest = options.range;
    this.#rowsLeft = options.limit;
  }

  /** Returns up to `count` further rows, or none at the end of the range. After an error, the position is unchanged. */
  async take(count: number): Promise<ScannedRecord[]> {
    const rest = this.#rest;
    if (rest === undefined || this.#rowsLeft === 0) return [];
    this.#scan ??= await this.#beginScan(rest, count);
    const scan = this.#scan;
    const taken: ScannedRecord[] = [];
    try {
      for (
        let bytes = 0;
        taken.length < count && scan.rowsLeft > 0 && bytes < takenBytesMax;
        scan.rowsLeft--
      ) {
        const { value: row } = await scan.rows.next();
        if (row === undefined) break;
        taken.push(row);
        bytes += row.key.length + row.value.length;
      }
    } catch (error) {
      this.endScan();
      throw error;
    }
    if (scan.rowsLeft === 0) this.endScan();
    this.#rowsLeft -= taken.length;
    const last = taken.at(-1)?.key;
    // Continue after the last returned key. Copy that key, because the caller may modify the rows that it receives.
    this.#rest = last && this.#from(this.#options.reverse ? last.slice() : successorOf(last));
    return taken;
  }

  /**
   * Moves to `key`, or to the next key in scan order if `key` does not exist. If `key` is outside the range, the cursor
   * returns no rows until the next seek.
   */
  seek(key: Bytes): void {
    const { range, reverse } = this.#options;
    this.endScan();
    this.#nextScanRows = firstScanRows;
    this.#rest = contains(range, key) ? this.#from(reverse ? successorOf(key) : key) : undefined;
  }

  /** Cancels the current scan and discards its prefetched rows. The cursor keeps its position. */
  endScan(): void {
    void this.#scan?.rows.return?.();
    this.#scan = undefined;
  }

  /** Returns the range left to scan: the keys at or above `bound`, or for a reverse cursor, the keys below `bound`. */
  #from(bound: Bytes): ClusterRange {
    const { range, reverse } = this.#options;
    return reverse ? { ...range, end: bound } : { ...range, start: bound };
  }

  async #beginScan(rest: ClusterRange, count: number) {
    const revision = await this.#options.revision;
    const limit = Math.min(Math.max(count, this.#nextScanRows), this.#rowsLeft, Number.MAX_SAFE_INTEGER);
    this.#nextScanRows = limit * scanGrowth;
    const { range: _, ...options } = this.#options;
    const scan = this.#client.scan({ ...options, ...rest, revision, limit });
    return { rows: scan[Symbol.asyncIterator](), rowsLeft: limit };
  }
}

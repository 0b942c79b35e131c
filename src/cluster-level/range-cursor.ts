import type { KVClient, ScannedRecord, ScanOptions } from "../client/kv-client.ts";
import type { Bytes } from "../lib/bytes.ts";
import { type ClusterRange, contains, keyAfter } from "./key-space.ts";

/**
 * After its start and after each seek, a cursor asks for only this many rows, because many programs need only a few. Each
 * further scan asks for `scanGrowth` times as many.
 */
const firstScanRows = 32;
const scanGrowth = 16;
/** `take` returns early when its rows have this many bytes. So a stream of large values needs little memory. */
const takenBytesMax = 1024 * 1024;

export interface CursorOptions extends Pick<ScanOptions, "reverse" | "keysOnly" | "signal"> {
  readonly range: ClusterRange;
  readonly revision: Promise<number>;
  /** The largest number of rows in all. May be Infinity. */
  readonly limit: number;
}

/** A position in a range of keys at one revision. The servers know nothing about it, so it outlives their failures. */
export class RangeCursor {
  readonly #client: KVClient;
  readonly #options: CursorOptions;
  /** The keys that were not taken yet. Undefined at the end. */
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

  /** Returns up to `count` rows, and none only at the end. A call that rejects does not move the cursor. */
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
    // The bound is a copy, because the program may change the key that it gets.
    this.#rest = last && this.#from(this.#options.reverse ? last.slice() : keyAfter(last));
    return taken;
  }

  /** Goes to `key`, or to the next key in the direction of the cursor. A key outside of the range leads to the end. */
  seek(key: Bytes): void {
    const { range, reverse } = this.#options;
    this.endScan();
    this.#nextScanRows = firstScanRows;
    this.#rest = contains(range, key) ? this.#from(reverse ? keyAfter(key) : key) : undefined;
  }

  /** Drops the rows that were read ahead, and ends the request for more. */
  endScan(): void {
    void this.#scan?.rows.return?.();
    this.#scan = undefined;
  }

  /** Returns the part of the range that follows `bound` in the direction of the cursor. */
  #from(bound: Bytes): ClusterRange {
    const { range, reverse } = this.#options;
    return reverse ? { ...range, end: bound } : { ...range, start: bound };
  }

  async #beginScan(rest: ClusterRange, count: number) {
    const revision = await this.#options.revision;
    const limit = Math.min(Math.max(count, this.#nextScanRows), this.#rowsLeft, Number.MAX_SAFE_INTEGER);
    this.#nextScanRows = limit * scanGrowth;
    const scan = this.#client.scan({ ...this.#options, ...rest, revision, limit });
    return { rows: scan[Symbol.asyncIterator](), rowsLeft: limit };
  }
}

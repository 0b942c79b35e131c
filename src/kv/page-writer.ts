import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import type { ByteWriter } from "../lib/codec.ts";
import { type ChangeOrigin, encodeOrigin } from "../wire/history/origin.ts";
import type { KeyRange } from "../wire/key-range.ts";
import { encodeKeyRecord, encodeLife, type KeyRecord } from "../wire/key-record.ts";
import {
  deletedRow,
  isList,
  pageEnd,
  type RangeRead,
  rangeReadBytes,
  recordRow,
} from "../wire/range-read.ts";
import { userKey } from "./keys.ts";
import { endsSlice, mayVisit, RangeScan, type ScanSink, type SliceLimits } from "./scan.ts";
import type { StateStore, StoredRow } from "./state-store.ts";

/** About how many bytes a row has besides its key and its value. */
const rowOverheadBytes = 24;

/**
 * Reads one page of keys from the store, and encodes it into `output`. range-read.ts describes the format.
 * Reads at `read.revision`, which the store must still have. If `read.revision` is 0, reads at the store's current revision,
 * which the caller passes as `revision`.
 */
export function writePage(
  output: ByteWriter,
  store: StateStore,
  read: RangeRead,
  revision: number,
  limits: SliceLimits,
  originOf?: (revision: number) => ChangeOrigin,
): void {
  const at = read.revision === 0 ? revision : read.revision;
  output.varint(at);
  const page = new PageSink(output, store, read, at === revision ? undefined : at, limits);
  const rest = page.write(read.withOrigins && originOf);
  output.u8(pageEnd);
  output.varint(page.count);
  output.u8(rest === undefined ? 0 : 1);
  if (rest === undefined) return;
  const limit = read.limit === 0 ? 0 : read.limit - page.count;
  output.bytes(rangeReadBytes({ ...read, revision: at, limit, ...rest }));
}

/** Encodes the rows of one page. A page is one part of the result of a range read. */
class PageSink implements ScanSink {
  /** The number of keys that were found. */
  count = 0;
  readonly #output: ByteWriter;
  readonly #store: StateStore;
  readonly #read: RangeRead;
  readonly #sequence: { readonly sequence?: number };
  readonly #limits: SliceLimits;
  readonly #start: number;
  #visits = 0;

  /** `sequence` is the revision to read at; undefined for the current one. */
  constructor(
    output: ByteWriter,
    store: StateStore,
    read: RangeRead,
    sequence: number | undefined,
    limits: SliceLimits,
  ) {
    this.#output = output;
    this.#store = store;
    this.#read = read;
    this.#sequence = sequence === undefined ? {} : { sequence };
    this.#limits = limits;
    this.#start = output.length;
  }

  /**
   * Writes the rows of one page. Returns undefined if this is the last page. Otherwise returns where the next page starts:
   * - `{ revision }`, the next revision to read, if the read lists the versions of one key
   * - `{ keys }`, the remaining keys, for any other read
   */
  write(originOf: ((revision: number) => ChangeOrigin) | undefined): Partial<RangeRead> | undefined {
    const { keys, reads } = this.#read;
    if (reads === "versions") return this.#versions((keys as readonly Bytes[])[0]!, originOf);
    const rest = isList(keys) ? this.#list(keys) : this.#range(keys);
    return rest === undefined ? undefined : { keys: rest };
  }

  /**
   * Writes the versions of a key into the page, newest first. If the page ends early, returns the revision at which the next
   * page starts. Returns undefined if the read is complete.
   */
  #versions(
    key: Bytes,
    originOf: ((revision: number) => ChangeOrigin) | undefined,
  ): Partial<RangeRead> | undefined {
    let last = 0;
    try {
      for (const version of this.#store.versions(userKey(key), this.#sequence)) {
        if (this.hasEnough) return undefined;
        const { sequence, isDeleted } = version;
        const record = { ...version, modified: sequence };
        if (!this.#mayVisit() || !this.#hasRoomFor(key.length + record.value.length))
          return { revision: last - 1 };
        const origin = originOf?.(sequence);
        this.#output.u8(isDeleted ? deletedRow : recordRow);
        this.#output.bytes(key);
        if (isDeleted) this.#output.varint(sequence);
        else encodeKeyRecord(this.#output, record);
        if (origin !== undefined) encodeOrigin(this.#output, origin);
        this.count++;
        last = sequence;
      }
      return undefined;
    } catch (error) {
      endsSlice(error, last > 0);
      return { revision: last - 1 };
    }
  }

  /**
   * Adds the keys of a range to the page. Returns the rest of the range for the next page, or undefined if the read is done.
   */
  #range(range: KeyRange): KeyRange | undefined {
    const { isReverse, reads, limit } = this.#read;
    const scan = new RangeScan(this.#store, range, isReverse, this.#sequence);
    try {
      const onlyCounts = reads === "count" && limit === 0;
      if ((onlyCounts ? scan.countRest(this.#limits) : scan.advance(this, this.#limits)) === "done")
        return undefined;
    } catch (error) {
      endsSlice(error, scan.hasMoved);
    } finally {
      this.count = scan.count;
    }
    return scan.rest;
  }

  /** Looks up `keys` and adds the existing ones to the page. Returns the keys left for the next page, if any. */
  #list(keys: readonly Bytes[]): readonly Bytes[] | undefined {
    for (let at = 0; at < keys.length && !this.hasEnough; at++) {
      const key = keys[at]!;
      if (!this.#mayVisit()) return keys.slice(at);
      try {
        const record = this.#recordOf(userKey(key));
        if (record !== undefined && !this.#found(key, record)) return keys.slice(at);
      } catch (error) {
        endsSlice(error, at > 0);
        return keys.slice(at);
      }
    }
    return undefined;
  }

  /** The value is empty unless the read wants it. */
  #recordOf(key: Bytes): KeyRecord | undefined {
    if (this.#read.reads === "records") return this.#store.getRecord(key, this.#sequence);
    const head = this.#store.getWholeHead(key, this.#sequence);
    return head && { ...head, value: emptyBytes };
  }

  /** Whether the request's `limit` on the number of rows is reached. */
  get hasEnough(): boolean {
    return this.#read.limit > 0 && this.count >= this.#read.limit;
  }

  get needsValues(): boolean {
    return this.#read.reads === "records";
  }

  get bytes(): number {
    return this.#output.length - this.#start;
  }

  #mayVisit(): boolean {
    return mayVisit(this.#visits++, this.bytes, this.#limits);
  }

  /**
   * Adds a key to the page, increments `count`, and returns true. If the key's row does not fit, changes nothing and returns
   * false. If the request asks only for the number of keys, increments `count` without adding the key.
   */
  #found(key: Bytes, record: KeyRecord): boolean {
    const { reads } = this.#read;
    if (reads !== "count") {
      if (!this.#hasRoomFor(key.length + record.value.length)) return false;
      this.#output.u8(recordRow);
      this.#output.bytes(key);
      if (reads !== "keys") encodeKeyRecord(this.#output, record);
    }
    this.count++;
    return true;
  }

  /** Copies `row` into the page without creating objects. Returns false if the row does not fit. */
  take(row: StoredRow): boolean {
    const { reads } = this.#read;
    if (reads !== "count") {
      const output = this.#output;
      const keyStart = row.keyStart + 1;
      const valueBytes = reads === "records" ? row.valueEnd - row.valueStart : 0;
      if (!this.#hasRoomFor(row.keyEnd - keyStart + valueBytes)) return false;
      output.u8(recordRow);
      output.bytesBetween(row.bytes, keyStart, row.keyEnd);
      if (reads !== "keys") {
        output.bytesBetween(row.bytes, row.valueStart, row.valueStart + valueBytes);
        encodeLife(output, row);
      }
    }
    this.count++;
    return true;
  }

  /** Whether a row with `length` bytes of key and value fits into the page. The first row always fits. */
  #hasRoomFor(length: number): boolean {
    if (this.count === 0) return true;
    const bytes = rowOverheadBytes + length;
    return this.bytes + bytes <= this.#limits.bytesMax;
  }
}

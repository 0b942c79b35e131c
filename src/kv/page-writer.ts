import { type Bytes, compareBytes, emptyBytes } from "../lib/bytes.ts";
import type { ByteWriter } from "../lib/codec.ts";
import { type KeyRange, rangeOfKey } from "./key-range.ts";
import { encodeKeyRecord, encodeLife, type KeyRecord } from "./key-record.ts";
import { userKey, userKeysEnd } from "./keys.ts";
import { deletedRow, isList, pageEnd, type RangeRead, rangeReadBytes, recordRow } from "./range-read.ts";
import type { StateStore, StoredRow } from "./state-store.ts";

/** The size and time limits for one page of a range read. They are soft: every page visits at least one key. */
export interface PageLimits {
  /** The wanted maximum size of the page in bytes. Only a page with a single record may be larger. */
  readonly bytesMax: number;
  /** Polled every few keys while a page is filled. Return false to finish the page early. */
  readonly hasTime: () => boolean;
}

/**
 * The maximum number of keys, including tombstones, that a range read scans for one page. This limits the work even if
 * `PageLimits.hasTime` never returns false, as in the simulator.
 */
const visitsMax = 4096;
/** A range read calls `PageLimits.hasTime` once per this many scanned keys. */
const visitsPerCheck = 32;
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
  limits: PageLimits,
): void {
  const at = read.revision === 0 ? revision : read.revision;
  output.varint(at);
  const page = new PageWriter(output, store, read, at === revision ? undefined : at, limits);
  const rest = page.write();
  output.u8(pageEnd);
  output.varint(page.count);
  output.u8(rest === undefined ? 0 : 1);
  if (rest === undefined) return;
  const limit = read.limit === 0 ? 0 : read.limit - page.count;
  output.bytes(rangeReadBytes({ ...read, revision: at, limit, ...rest }));
}

/** Whether a range read may scan another key for its current page, after scanning `visits` keys and writing `bytes`. */
export function mayVisit(visits: number, bytes: number, limits: PageLimits): boolean {
  if (visits === 0) return true;
  if (visits >= visitsMax || bytes >= limits.bytesMax) return false;
  return visits % visitsPerCheck !== 0 || limits.hasTime();
}

/** Encodes the rows of one page. A page is one part of the result of a range read. */
class PageWriter {
  /** The number of keys that were found. */
  count = 0;
  readonly #output: ByteWriter;
  readonly #store: StateStore;
  readonly #read: RangeRead;
  readonly #sequence: { readonly sequence?: number };
  readonly #limits: PageLimits;
  readonly #start: number;
  #visits = 0;

  /** `sequence` is the revision to read at; undefined for the current one. */
  constructor(
    output: ByteWriter,
    store: StateStore,
    read: RangeRead,
    sequence: number | undefined,
    limits: PageLimits,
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
  write(): Partial<RangeRead> | undefined {
    const { keys, reads } = this.#read;
    if (reads === "versions") return this.#versions((keys as readonly Bytes[])[0]!);
    const rest = isList(keys) ? this.#list(keys) : this.#range(keys);
    return rest === undefined ? undefined : { keys: rest };
  }

  /**
   * Writes the versions of a key into the page, newest first. If the page ends early, returns the revision at which the next
   * page starts. Returns undefined if the read is complete.
   */
  #versions(key: Bytes): Partial<RangeRead> | undefined {
    let last = 0;
    for (const version of this.#store.versions(userKey(key), this.#sequence)) {
      if (this.#isComplete) return undefined;
      const { sequence, isDeleted } = version;
      const record = { ...version, modified: sequence };
      if (!this.#mayVisit() || !this.#hasRoomFor(key.length + record.value.length))
        return { revision: last - 1 };
      this.#output.u8(isDeleted ? deletedRow : recordRow);
      this.#output.bytes(key);
      if (isDeleted) this.#output.varint(sequence);
      else encodeKeyRecord(this.#output, record);
      this.count++;
      last = sequence;
    }
    return undefined;
  }

  /**
   * Adds the keys of a range to the page. Returns the rest of the range for the next page, or undefined if the read is done.
   */
  #range({ start, end }: KeyRange): KeyRange | undefined {
    const { isReverse } = this.#read;
    const first = userKey(start);
    const last = end === undefined ? userKeysEnd : userKey(end);
    if (compareBytes(first, last) >= 0) return undefined;
    const iterator = this.#store.newIterator({ showsDeletions: true, reusesMemory: true, ...this.#sequence });
    try {
      iterator.seek(isReverse ? last : first);
      if (isReverse)
        if (iterator.valid()) iterator.prev();
        else iterator.seekToLast();
      for (; iterator.valid(); isReverse ? iterator.prev() : iterator.next()) {
        const row = iterator.row();
        const isInside = isReverse ? row.compareKey(first) >= 0 : row.compareKey(last) < 0;
        if (!isInside || this.#isComplete) return undefined;
        if (this.#mayVisit() && (row.isDeleted || this.#copyRow(row))) continue;
        const key = row.bytes.slice(row.keyStart + 1, row.keyEnd);
        return isReverse ? { start, end: rangeOfKey(key).end } : { start: key, end };
      }
      return undefined;
    } finally {
      iterator.close();
    }
  }

  /** Looks up `keys` and adds the existing ones to the page. Returns the keys left for the next page, if any. */
  #list(keys: readonly Bytes[]): readonly Bytes[] | undefined {
    for (let at = 0; at < keys.length && !this.#isComplete; at++) {
      const key = keys[at]!;
      if (!this.#mayVisit()) return keys.slice(at);
      const record = this.#store.getRecord(userKey(key), this.#sequence);
      if (record !== undefined && !this.#found(key, record)) return keys.slice(at);
    }
    return undefined;
  }

  /** Whether the request's `limit` on the number of rows is reached. */
  get #isComplete(): boolean {
    return this.#read.limit > 0 && this.count >= this.#read.limit;
  }

  #mayVisit(): boolean {
    return mayVisit(this.#visits++, this.#output.length - this.#start, this.#limits);
  }

  /**
   * Adds a key to the page, increments `count`, and returns true. If the key's row does not fit, changes nothing and returns
   * false. If the request asks only for the number of keys, increments `count` without adding the key.
   */
  #found(key: Bytes, record: KeyRecord): boolean {
    const { reads } = this.#read;
    if (reads !== "count") {
      if (!this.#hasRoomFor(key.length + (reads === "records" ? record.value.length : 0))) return false;
      this.#output.u8(recordRow);
      this.#output.bytes(key);
      if (reads !== "keys")
        encodeKeyRecord(this.#output, reads === "heads" ? { ...record, value: emptyBytes } : record);
    }
    this.count++;
    return true;
  }

  /** Copies `row` into the page without creating objects. Returns false if the row does not fit. */
  #copyRow(row: StoredRow): boolean {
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
    return this.#output.length - this.#start + bytes <= this.#limits.bytesMax;
  }
}

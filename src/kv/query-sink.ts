import { assert } from "../lib/assert.ts";
import { copyBetween, emptyBytes } from "../lib/bytes.ts";
import type { KeyRange } from "../wire/key-range.ts";
import type { Query } from "../wire/query.ts";
import { userKey } from "./keys.ts";
import type { Pin } from "./pinned/pin.ts";
import { isWithinBounds, type SelectedRow, Selector } from "./query-selector.ts";
import {
  endsSlice,
  mayVisit,
  openIterator,
  RangeScan,
  type ScanProgress,
  type ScanSink,
  type SliceLimits,
} from "./scan.ts";
import type { StoredRow } from "./state-store.ts";

export type QueryRow = Omit<StoredRow, "isDeleted" | "compareKey">;

/** Takes the rows of a query in their order. */
export interface RowSink {
  /** Whether the next row must wait. */
  readonly isFull: boolean;
  /** Whether the sink uses the rows' values. If false, a row may have only the length of its value. */
  readonly needsValues: boolean;
  /** The row is valid only during the call. Its key has the store's prefix of one byte. */
  add(row: QueryRow): void;
}

/** Filters, sorts and limits the rows of a scan as a query says, and passes them on. */
export class QuerySink implements ScanSink {
  hasMore = false;
  bytes = 0;
  /** Collects the keys of a query that is not in key order. */
  readonly selector: Selector | undefined;
  readonly #pin: Pin;
  readonly #query: Query;
  readonly #limit: number;
  readonly #hasBounds: boolean;
  readonly #at: { readonly sequence: number };
  #scan: RangeScan;
  #output!: RowSink;
  #sorted: readonly SelectedRow[] | undefined;
  #shownCount = 0;
  /** Where a pass begins: the keys that it reads, and the number of rows before them. */
  #mark: { readonly range: KeyRange; readonly shownCount: number };
  /** Whether the keys that are left are only counted. */
  #isCounting = false;

  /** The pin must have the revision, and stay until `close`. */
  constructor(pin: Pin, query: Query, revision: number) {
    this.#pin = pin;
    this.#query = query;
    this.#limit = query.limit > 0 ? query.limit : Infinity;
    this.#hasBounds = [query.createdMin, query.createdMax, query.modifiedMin, query.modifiedMax].some(
      (bound) => bound !== 0,
    );
    this.#at = { sequence: revision };
    this.#mark = { range: query.range, shownCount: 0 };
    if (query.sortBy !== "key" && query.reads !== "count")
      this.selector = new Selector({ ...query, reads: "heads" });
    this.#scan = this.#beginScan();
  }

  /** The number of keys in the range, whatever the bounds and the limit say. */
  get count(): number {
    return this.#scan.count;
  }

  get needsValues(): boolean {
    const { sortBy, reads } = this.#query;
    if (this.#isCounting) return false;
    return sortBy === "key" ? reads === "records" && this.#output.needsValues : sortBy === "value";
  }

  /** Whether the scan can stop passing rows, because the remaining keys are only counted and the store can count them. */
  get hasEnough(): boolean {
    return this.#isCounting && this.#pin.canCount(this.#at.sequence);
  }

  mark(): void {
    this.#mark = { range: this.#scan.rest, shownCount: this.#shownCount };
  }

  /** Begins again with the first row, or with the row that was next at `mark`. */
  rewind(): void {
    assert(this.#scan.isAtEnd, "a query is rewound after its last row");
    this.#shownCount = this.#mark.shownCount;
    if (this.#sorted !== undefined) return;
    this.#scan = this.#beginScan();
    // Only the second pass may keep its iterator between slices: in the first, `needsValues` can change.
    this.#scan.mayKeepIterator = true;
  }

  /** Throws as the store does, but a ColdRead only before the first row of a slice. The next call goes on there. */
  advance(sink: RowSink, limits: SliceLimits): ScanProgress {
    this.#output = sink;
    const shownBefore = this.#shownCount;
    try {
      return this.#advance(sink, limits);
    } catch (error) {
      endsSlice(error, this.#shownCount > shownBefore);
      return "paused";
    }
  }

  #advance(sink: RowSink, limits: SliceLimits): ScanProgress {
    const scan = this.#scan;
    while (!scan.isAtEnd) {
      const progress = this.hasEnough ? scan.countRest(limits) : scan.advance(this, limits);
      if (progress !== "done") return progress;
    }
    if (this.selector === undefined) return "done";
    if (this.#sorted === undefined) ({ rows: this.#sorted, hasMore: this.hasMore } = this.selector.finish());
    return this.#showSorted(this.#sorted, sink, limits);
  }

  close(): void {
    this.#scan.close();
  }

  #beginScan(): RangeScan {
    const { reads, isDescending, sortBy } = this.#query;
    this.#isCounting = reads === "count";
    return new RangeScan(this.#pin, this.#mark.range, isDescending && sortBy === "key", this.#at);
  }

  take(row: StoredRow): boolean {
    const sink = this.#output;
    if (this.selector !== undefined && !this.#isCounting) {
      if (!this.selector.rejects(row)) {
        const { key, record } = copyOfRow(row, this.#query.sortBy === "value");
        this.selector.add(key, record);
      }
      this.#isCounting = !this.selector.wantsRecord;
    } else if (!this.#isCounting && (!this.#hasBounds || isWithinBounds(this.#query, row))) {
      if (this.#shownCount === this.#limit) this.hasMore = this.#isCounting = true;
      else if (sink.isFull) return false;
      else this.#show(row, sink);
    }
    this.bytes += row.valueEnd - row.valueStart;
    return true;
  }

  #showSorted(sorted: readonly SelectedRow[], sink: RowSink, limits: SliceLimits): ScanProgress {
    const iterator = openIterator(this.#pin, this.#at, this.#query.reads === "records" && sink.needsValues);
    try {
      for (let [visits, readBytes] = [0, 0]; this.#shownCount < sorted.length; visits++) {
        if (sink.isFull) return "full";
        if (!mayVisit(visits, readBytes, limits)) return "paused";
        iterator.seek(userKey(sorted[this.#shownCount]!.key));
        const row = iterator.row();
        readBytes += row.valueEnd - row.valueStart;
        this.#show(row, sink);
      }
      return "done";
    } finally {
      iterator.close();
    }
  }

  #show(row: StoredRow, sink: RowSink): void {
    this.#shownCount++;
    sink.add(row);
  }
}

export function copyOfRow(row: QueryRow, withValue = true): SelectedRow {
  const { bytes, created, modified, count, lease, expires } = row;
  const value = withValue ? copyBetween(bytes, row.valueStart, row.valueEnd) : emptyBytes;
  return {
    key: copyBetween(bytes, row.keyStart + 1, row.keyEnd),
    record: { value, created, modified, count, lease, expires },
  };
}

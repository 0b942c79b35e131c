import type { StoreSnapshot } from "../leveldb/options.ts";
import type { Store } from "../leveldb/store.ts";
import { compareBytes, copyBetween, emptyBytes, successorOf } from "../lib/bytes.ts";
import { userKey, userKeysEnd } from "./keys.ts";
import { endsPage, mayVisit, type PageLimits, visitsPerCount } from "./page-writer.ts";
import { isWithinBounds, type Query, type SelectedRow, Selector } from "./query.ts";
import type { StoredRow, StoreIterator } from "./state-store.ts";

export type QueryStore = Pick<
  Store,
  "getSnapshot" | "releaseSnapshot" | "newIterator" | "countSome" | "historyFloor"
>;

export type QueryRow = Omit<StoredRow, "isDeleted" | "compareKey">;

/** Takes the rows of a query in their order. */
export interface RowSink {
  /** Whether the next row must wait. */
  readonly isFull: boolean;
  /** If not, a row may have only the length of its value. */
  readonly needsValues: boolean;
  /** The row is valid only during the call. Its key has the store's prefix of one byte. */
  add(row: QueryRow): void;
}

/** `full` means that a further row waits, and `paused` that the time of the slice is over. */
export type QueryProgress = "done" | "full" | "paused";

const largeBytes = 32 * 1024;
const keptVisitsMax = 64;

/** Reads a query in slices from a snapshot of the store, which no write, compaction or install changes. */
export class QueryCursor {
  /** The number of keys in the range, whatever the bounds and the limit say. */
  count = 0;
  hasMore = false;
  /** Collects the keys of a query that is not in key order. */
  readonly selector: Selector | undefined;
  readonly #store: QueryStore;
  readonly #snapshot: StoreSnapshot;
  readonly #query: Query;
  readonly #revision: number;
  /** The part of the range that is left, in keys of the store. */
  #start = emptyBytes;
  #end = emptyBytes;
  #sorted: readonly SelectedRow[] | undefined;
  #shownCount = 0;
  /** Whether the keys that are left are only counted. */
  #isCounting = false;
  #isRewound = false;
  /** Stays at a large row between two slices of the second pass. A new one would read the large blocks around it again. */
  #kept: StoreIterator | undefined;
  /** An iterator frees its buffers only when it is closed. */
  #keptVisits = 0;

  /** The store must still have the revision. */
  constructor(store: QueryStore, query: Query, revision: number) {
    this.#store = store;
    this.#snapshot = store.getSnapshot();
    this.#query = query;
    this.#revision = revision;
    if (query.sortBy !== "key" && query.reads !== "count")
      this.selector = new Selector({ ...query, reads: "heads" });
    this.rewind();
  }

  /** After the last row, begins with the first one again. */
  rewind(): void {
    const { range, reads } = this.#query;
    this.#isRewound = this.#shownCount > 0;
    this.#shownCount = 0;
    if (this.#sorted !== undefined) return;
    this.count = 0;
    this.#isCounting = reads === "count";
    this.#start = userKey(range.start);
    this.#end = range.end === undefined ? userKeysEnd : userKey(range.end);
  }

  /** Throws as the store does, but a ColdRead only before the first row of a slice. The next call goes on there. */
  advance(sink: RowSink, limits: PageLimits): QueryProgress {
    const shownBefore = this.#shownCount;
    try {
      return this.#advance(sink, limits);
    } catch (error) {
      endsPage(error, this.#shownCount > shownBefore);
      return "paused";
    }
  }

  #advance(sink: RowSink, limits: PageLimits): QueryProgress {
    while (compareBytes(this.#start, this.#end) < 0) {
      const stop = this.#mayCountFast ? this.#countSome(limits) : this.#scan(sink, limits);
      if (stop !== undefined) return stop;
    }
    if (this.selector === undefined) return "done";
    if (this.#sorted === undefined) ({ rows: this.#sorted, hasMore: this.hasMore } = this.selector.finish());
    return this.#showSorted(this.#sorted, sink, limits);
  }

  close(): void {
    this.#kept?.close();
    this.#kept = undefined;
    if (!this.#snapshot.view.isReleased) this.#store.releaseSnapshot(this.#snapshot);
  }

  /** The store remembers counts, but only of the history that it keeps. */
  get #mayCountFast(): boolean {
    return this.#isCounting && this.#revision >= this.#store.historyFloor;
  }

  #countSome(limits: PageLimits): QueryProgress | undefined {
    for (let visits = 0; compareBytes(this.#start, this.#end) < 0; visits += visitsPerCount) {
      if (!mayVisit(visits, 0, limits)) return "paused";
      const { count, end } = this.#store.countSome(
        { start: this.#start, end: this.#end },
        { sequence: this.#revision },
      );
      this.count += count;
      this.#start = end;
    }
    return undefined;
  }

  #scan(sink: RowSink, limits: PageLimits): QueryProgress | undefined {
    const { isDescending, sortBy, reads } = this.#query;
    const isReverse = isDescending && sortBy === "key";
    const needsValues = sortBy === "key" ? reads === "records" && sink.needsValues : sortBy === "value";
    const kept = this.#kept;
    const iterator = kept ?? this.#open(needsValues && !this.#isCounting);
    this.#kept = undefined;
    // The key of the last row that is done. The iterator reuses its row, and keeps the bytes until it is closed.
    let [bytes, keyStart, keyEnd, readBytes] = [emptyBytes, 0, 0, 0];
    try {
      if (kept === undefined) {
        this.#keptVisits = 0;
        if (isReverse) iterator.seekBefore(this.#end);
        else iterator.seek(this.#start);
      }
      for (let visits = 0; iterator.valid(); isReverse ? iterator.prev() : iterator.next()) {
        const row = iterator.row();
        if (isReverse ? row.compareKey(this.#start) < 0 : row.compareKey(this.#end) >= 0) break;
        const hasTime = mayVisit(visits++, readBytes, limits);
        if (!hasTime || (!row.isDeleted && !this.#take(row, sink))) {
          this.#keptVisits += visits;
          if (
            this.#isRewound &&
            needsValues &&
            row.valueBytes >= largeBytes &&
            this.#keptVisits < keptVisitsMax
          )
            this.#kept = iterator;
          return hasTime ? "full" : "paused";
        }
        if (!row.isDeleted) readBytes += row.valueEnd - row.valueStart;
        ({ bytes, keyStart, keyEnd } = row);
        if (this.#mayCountFast) return undefined;
      }
      [bytes, this.#start] = [emptyBytes, this.#end];
      return undefined;
    } finally {
      if (bytes !== emptyBytes && isReverse) this.#end = copyBetween(bytes, keyStart, keyEnd);
      else if (bytes !== emptyBytes) this.#start = successorOf(bytes.subarray(keyStart, keyEnd));
      if (this.#kept === undefined) iterator.close();
    }
  }

  /** Returns false if the row must wait. */
  #take(row: StoredRow, sink: RowSink): boolean {
    const { limit, sortBy } = this.#query;
    if (this.selector !== undefined && !this.#isCounting) {
      const { key, record } = copyOfRow(row, sortBy === "value");
      this.selector.add(key, record);
      this.#isCounting = !this.selector.wantsRecord;
    } else if (!this.#isCounting && isWithinBounds(this.#query, row)) {
      if (limit > 0 && this.#shownCount === limit) this.hasMore = this.#isCounting = true;
      else if (sink.isFull) return false;
      else this.#show(row, sink);
    }
    this.count++;
    return true;
  }

  #showSorted(sorted: readonly SelectedRow[], sink: RowSink, limits: PageLimits): QueryProgress {
    const iterator = this.#open(this.#query.reads === "records" && sink.needsValues);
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

  #open(needsValues: boolean): StoreIterator {
    const [snapshot, sequence] = [this.#snapshot, this.#revision];
    return this.#store.newIterator({
      snapshot,
      ...(sequence < snapshot.sequence && { sequence }),
      showsDeletions: true,
      reusesMemory: true,
      readsHeads: !needsValues,
    });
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

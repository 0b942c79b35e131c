import { type Bytes, compareBytes, emptyBytes } from "../lib/bytes.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import { isPlain, type Query } from "../wire/query.ts";

export interface SelectedRow {
  readonly key: Bytes;
  readonly record: KeyRecord;
}

/** About how many bytes of memory a row takes besides its key and its value. */
const rowOverheadBytes = 32;

/** Answers a query from the keys of its range, which arrive in key order. It keeps only rows that can still be selected. */
export class Selector {
  /** The number of keys in the range so far, whatever the bounds and the limit say. */
  count = 0;
  /** The approximate size of the rows that it keeps. */
  bytes = 0;
  readonly #query: Query;
  readonly #isPlain: boolean;
  #rows: SelectedRow[] = [];
  #matchCount = 0;

  constructor(query: Query) {
    this.#query = query;
    this.#isPlain = isPlain(query);
  }

  /** Whether the next key needs `add`. Once this is false it stays false, and `pass` is enough. */
  get wantsRecord(): boolean {
    const { reads, limit, candidates } = this.#query;
    if (reads === "count" || (candidates > 0 && this.count >= candidates)) return false;
    return !this.#isPlain || limit === 0 || this.count < limit;
  }

  get rowCount(): number {
    return this.#rows.length;
  }

  pass(count: number): void {
    this.count += count;
  }

  /** Counts a key in the place of `add`, and returns true, if its numbers alone keep it out of the result. */
  rejects(numbers: Pick<KeyRecord, "created" | "modified" | "count">): boolean {
    const { sortBy, isDescending, limit } = this.#query;
    if (isWithinBounds(this.#query, numbers)) {
      // With a limit of 1, as in the query of a lock, reject each key that does not beat the best one so far.
      const best = limit === 1 ? this.#rows[0]?.record : undefined;
      if (best === undefined || sortBy === "key" || sortBy === "value") return false;
      if (isDescending ? numbers[sortBy] > best[sortBy] : numbers[sortBy] < best[sortBy]) return false;
      this.#matchCount++;
    }
    this.count++;
    return true;
  }

  add(key: Bytes, record: KeyRecord): void {
    const { reads, sortBy, limit } = this.#query;
    this.count++;
    if (!isWithinBounds(this.#query, record)) return;
    this.#matchCount++;
    const row = { key, record: reads === "heads" && sortBy !== "value" ? headOf(record) : record };
    this.#rows.push(row);
    this.bytes += bytesOf(row);
    if (limit > 0 && this.#rows.length >= 2 * limit) this.#cut();
  }

  finish(): { readonly rows: readonly SelectedRow[]; readonly hasMore: boolean } {
    const { reads, sortBy, limit } = this.#query;
    this.#cut();
    const needsHeads = reads === "heads" && sortBy === "value";
    return {
      rows: needsHeads ? this.#rows.map(({ key, record }) => ({ key, record: headOf(record) })) : this.#rows,
      hasMore: reads !== "count" && limit > 0 && (this.#isPlain ? this.count : this.#matchCount) > limit,
    };
  }

  #cut(): void {
    const { sortBy, isDescending, limit } = this.#query;
    if (this.#isPlain) return;
    const sign = isDescending ? -1 : 1;
    const rows = this.#rows;
    // Avoid `sort` for two rows, because a query with a limit of 1 may get here for each key.
    if (rows.length !== 2) rows.sort((one, other) => sign * orderOf(sortBy, one, other));
    else if (sign * orderOf(sortBy, rows[0]!, rows[1]!) > 0) rows.reverse();
    while (limit > 0 && rows.length > limit) this.bytes -= bytesOf(rows.pop()!);
  }
}

function orderOf(sortBy: Query["sortBy"], one: SelectedRow, other: SelectedRow): number {
  if (sortBy === "key") return compareBytes(one.key, other.key);
  if (sortBy === "value") return compareBytes(one.record.value, other.record.value);
  return one.record[sortBy] - other.record[sortBy];
}

export function isWithinBounds(
  query: Query,
  { created, modified }: Pick<KeyRecord, "created" | "modified">,
): boolean {
  return (
    isWithin(created, query.createdMin, query.createdMax) &&
    isWithin(modified, query.modifiedMin, query.modifiedMax)
  );
}

function isWithin(number: number, min: number, max: number): boolean {
  return number >= min && (max === 0 || number <= max);
}

function headOf(record: KeyRecord): KeyRecord {
  return record.value.length === 0 ? record : { ...record, value: emptyBytes };
}

function bytesOf({ key, record }: SelectedRow): number {
  return rowOverheadBytes + key.length + record.value.length;
}

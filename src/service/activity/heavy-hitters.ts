import { type Bytes, copyRange } from "../../lib/bytes.ts";
import { countedNameBytesMax, type LoadCounts } from "../../wire/reports/activity-report.ts";

const rowsMax = 256;
/** A full table keeps at most so many rows for their operations, and as many for their bytes. */
const keptMax = 64;
const cells = 1024;
const gateShare = 1 / 256;

/** Counts that can be added to without an allocation. */
export class Tally implements LoadCounts {
  reads = 0;
  writes = 0;
  events = 0;
  bytes = 0;
  timed = 0;
  sumMs = 0;
  grants = 0;
  conflicts = 0;

  add(other: LoadCounts): void {
    this.reads += other.reads;
    this.writes += other.writes;
    this.events += other.events;
    this.bytes += other.bytes;
    this.timed += other.timed;
    this.sumMs += other.sumMs;
    this.grants += other.grants;
    this.conflicts += other.conflicts;
  }

  clear(): this {
    this.reads =
      this.writes =
      this.events =
      this.bytes =
      this.timed =
      this.sumMs =
      this.grants =
      this.conflicts =
        0;
    return this;
  }
}

export function operationsIn({ reads, writes, events }: LoadCounts): number {
  return reads + writes + events;
}

/** One step of each half of a name's hash. The rotation makes the halves independent. */
export const mixHigh = (hash: number, byte: number): number => Math.imul(hash ^ byte, 0x9e3779b1 | 0);
export const mixLow = (hash: number, byte: number): number =>
  Math.imul(((hash << 5) | (hash >>> 27)) ^ byte, 0x2c1b3c6d);
export const hashStart = 0x1b873593;

class Row {
  readonly counts = new Tally();
  name = new Uint8Array(countedNameBytesMax);
  length = 0;
  high = 0;
  low = 0;
  /** Upper bounds for the operations and bytes that this name had in rows that were evicted earlier. */
  lostOperations = 0;
  lostBytes = 0;
  next: Row | undefined = undefined;
}

/**
 * Finds the busiest of any number of names in fixed memory. A name is known by a hash of 64 bits. No count is too high, and
 * none lacks more than a fiftieth of all operations, or of all bytes.
 *
 * This is the algorithm Space-Saving, which here drops half of its rows at once. That loses 1/65 at most. After the first
 * drop, a name needs 1/256 of the traffic in the cell of its hash to get a row, so rare names cost no copy and no drop.
 */
export class HeavyHitters {
  /** The table's rows. Those from index `#count` on are unused, and are kept for reuse. */
  readonly #rows: Row[] = [];
  #count = 0;
  readonly #chains = new Array<Row | undefined>(cells).fill(undefined);
  /** The operations and bytes that found no row: a pair for each cell. The last pair is that of all traffic. */
  readonly #sums = new Float64Array(2 * cells + 2);
  #isCrowded = false;
  #lostOperations = 0;
  #lostBytes = 0;

  /** Counts for the name in the first `length` bytes of `name`, whose hash is `high` and `low`. */
  add(name: Bytes, length: number, high: number, low: number, counts: Tally): void {
    const sums = this.#sums;
    const operations = counts.reads + counts.writes + counts.events + counts.conflicts;
    sums[2 * cells]! += operations;
    sums[2 * cells + 1]! += counts.bytes;
    const cell = cellOf(high);
    let row = this.#chains[cell];
    while (row !== undefined && (row.high !== high || row.low !== low)) row = row.next;
    if (row === undefined) {
      sums[2 * cell]! += operations;
      sums[2 * cell + 1]! += counts.bytes;
      const isRare =
        sums[2 * cell]! <= gateShare * sums[2 * cells]! &&
        sums[2 * cell + 1]! <= gateShare * sums[2 * cells + 1]!;
      if (isRare && this.#isCrowded) return;
      row = this.#insert(name, length, high, low);
    }
    row.counts.add(counts);
  }

  /** The rows are valid until the next change. */
  get rows(): { readonly name: Bytes; readonly counts: LoadCounts }[] {
    return this.#rows
      .slice(0, this.#count)
      .map(({ name, length, counts }) => ({ name: name.subarray(0, length), counts }));
  }

  clear(): void {
    if (this.#count === 0) return;
    this.#count = this.#lostOperations = this.#lostBytes = 0;
    this.#isCrowded = false;
    this.#chains.fill(undefined);
    this.#sums.fill(0);
  }

  #insert(name: Bytes, length: number, high: number, low: number): Row {
    if (this.#count === rowsMax) this.#dropLight();
    if (this.#count === this.#rows.length) this.#rows.push(new Row());
    const row = this.#rows[this.#count++]!;
    if (row.name.length < length) row.name = new Uint8Array(length);
    copyRange(name, 0, length, row.name, 0);
    row.length = length;
    row.high = high;
    row.low = low;
    row.lostOperations = this.#lostOperations;
    row.lostBytes = this.#lostBytes;
    row.counts.clear();
    this.#link(row);
    return row;
  }

  #link(row: Row): void {
    row.next = this.#chains[cellOf(row.high)];
    this.#chains[cellOf(row.high)] = row;
  }

  #dropLight(): void {
    const rows = this.#rows;
    const limitOf = (weightOf: (row: Row) => number): number =>
      new Float64Array(rows.map(weightOf)).sort()[rowsMax - keptMax - 1]!;
    this.#lostOperations = limitOf(mostOperations);
    this.#lostBytes = limitOf(mostBytes);
    this.#isCrowded = true;
    this.#chains.fill(undefined);
    this.#count = 0;
    for (let at = 0; at < rowsMax; at++) {
      const row = rows[at]!;
      if (mostOperations(row) <= this.#lostOperations && mostBytes(row) <= this.#lostBytes) continue;
      rows[at] = rows[this.#count]!;
      rows[this.#count++] = row;
      this.#link(row);
    }
  }
}

const cellOf = (high: number): number => (high >>> 22) & (cells - 1);
const mostOperations = (row: Row): number =>
  row.lostOperations + operationsIn(row.counts) + row.counts.conflicts;
const mostBytes = (row: Row): number => row.lostBytes + row.counts.bytes;

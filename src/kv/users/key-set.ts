import { type Bytes, compareRange } from "../../lib/bytes.ts";
import type { KeyRange } from "../../wire/key-range.ts";

/** An immutable set of keys, defined as a union of key ranges. */
export class KeySet {
  /** The set's ranges, sorted. Overlapping and adjacent ranges are merged, so `covers` has to check only one range. */
  readonly #ranges: KeyRange[] = [];

  constructor(ranges: readonly KeyRange[]) {
    const joined = this.#ranges;
    for (const range of ranges.toSorted((a, b) => compare(a.start, b.start))) {
      const last = joined.at(-1);
      if (last === undefined || !reaches(last, range.start)) joined.push(range);
      else if (!reaches(last, range.end)) joined[joined.length - 1] = { start: last.start, end: range.end };
    }
  }

  has(key: Bytes): boolean {
    const range = this.#lastFrom(key);
    return range !== undefined && (range.end === undefined || compare(key, range.end) < 0);
  }

  /** Whether the range `wanted` lies entirely within this set. True for an empty range. */
  covers(wanted: KeyRange): boolean {
    if (wanted.end !== undefined && compare(wanted.start, wanted.end) >= 0) return true;
    const range = this.#lastFrom(wanted.start);
    return range !== undefined && reaches(range, wanted.end);
  }

  /** Returns the range that has `key`, or else the next one. */
  rangeFrom(key: Bytes): KeyRange | undefined {
    return this.#ranges.find(
      ({ start, end }) => end === undefined || (compare(key, end) < 0 && compare(start, end) < 0),
    );
  }

  /** Returns the last range that starts at or before `key`. */
  #lastFrom(key: Bytes): KeyRange | undefined {
    let low = 0;
    for (let high = this.#ranges.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (compare(this.#ranges[middle]!.start, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low === 0 ? undefined : this.#ranges[low - 1];
  }
}

/** Whether a range ends at or after `end`. An undefined end comes after all keys. */
function reaches(range: KeyRange, end: Bytes | undefined): boolean {
  return range.end === undefined || (end !== undefined && compare(end, range.end) <= 0);
}

/** Like `compareBytes`, but with a plain loop, which is faster than a native call for the short keys in permissions. */
function compare(a: Bytes, b: Bytes): number {
  return compareRange(a, 0, a.length, b);
}

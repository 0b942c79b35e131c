import { assert } from "../lib/assert.ts";
import type { Entry, Index, Term } from "../raft/types.ts";
import { segmentHeaderBytes } from "./segment.ts";
import type { StoredSegment } from "./stored-segment.ts";
import { TermTable } from "./term-table.ts";

/**
 * The in-memory index of the log: each entry's term and segment file, and which entries are configurations. Recovery fills
 * the map from the files, and each save extends it. Call `beginSegment` for each file, then `append` for its entries.
 *
 * Invariant: each entry from `firstIndex` to `lastIndex` lies in exactly one segment's range [from, to), and the ranges
 * ascend. A segment's range is empty if all its entries were overwritten.
 */
export class LogMap {
  readonly #segments: StoredSegment[] = [];
  #firstIndex: Index = 1;
  #lastIndex: Index = 0;
  #terms = new TermTable(1, 0);
  /** The log indexes of the config entries, ascending. */
  #configurations: Index[] = [];

  get firstIndex(): Index {
    return this.#firstIndex;
  }

  get lastIndex(): Index {
    return this.#lastIndex;
  }

  get segments(): readonly StoredSegment[] {
    return this.#segments;
  }

  /**
   * The number of distinct terms in the log, including the term of the entry just before `firstIndex`. The memory use of
   * this `LogMap` grows with this number and with the number of segments.
   */
  get termChanges(): number {
    return this.#terms.size;
  }

  /** The log indexes of the config entries, ascending. Not a copy: the array may change when the log does. */
  get configurations(): readonly Index[] {
    return this.#configurations;
  }

  /** Estimates the disk size of the entries after `index`, in bytes. May be too high by up to 128 KiB plus one batch. */
  bytesAfter(index: Index): number {
    let bytes = 0;
    for (let at = this.#segments.length - 1; at >= 0; at--) {
      const segment = this.#segments[at]!;
      if (segment.to <= index + 1) break;
      const isWhole = segment.from > index;
      bytes += segment.contentBytes - (isWhole ? segmentHeaderBytes : segment.offsetBefore(index + 1));
    }
    return bytes;
  }

  /** Returns the term at an index in [firstIndex - 1, lastIndex], and undefined for any other index. */
  term(index: Index): Term | undefined {
    if (index < this.#firstIndex - 1 || index > this.#lastIndex) return undefined;
    return this.#terms.term(index);
  }

  /**
   * Appends a segment file to the log, and drops the existing entries from `header.firstIndex` on.
   *
   * Each write to the log is a numbered batch. The new segment continues the log after batch `header.afterBatch`, so batches
   * with higher numbers in the old segments are obsolete. This method removes the old segments that hold only obsolete
   * batches, and returns them.
   */
  beginSegment(segment: StoredSegment): StoredSegment[] {
    const { firstIndex, previousTerm, afterBatch } = segment.header;
    const standing = this.#segments.findLastIndex(({ header }) => header.firstBatch <= afterBatch) + 1;
    const replaced = this.#segments.splice(standing);
    if (this.#segments.length === 0 || firstIndex < this.#firstIndex) {
      // No older entry is left, so the log begins with this segment.
      this.#firstIndex = firstIndex;
      this.#terms = new TermTable(firstIndex, previousTerm);
      this.#configurations = [];
    } else {
      assert(firstIndex <= this.#lastIndex + 1, "a segment follows the log without a gap");
      this.#terms.truncate(firstIndex);
      while ((this.#configurations.at(-1) ?? 0) >= firstIndex) this.#configurations.pop();
    }
    for (let at = this.#segments.length - 1; at >= 0 && this.#segments[at]!.to > firstIndex; at--) {
      const older = this.#segments[at]!;
      older.to = firstIndex;
      older.from = Math.min(older.from, firstIndex);
    }
    this.#lastIndex = firstIndex - 1;
    this.#segments.push(segment);
    return replaced;
  }

  /** Records the next log entry as part of the newest segment file. */
  append({ index, term, kind }: Omit<Entry, "data">): void {
    assert(index === this.#lastIndex + 1, "entries follow each other without a gap");
    this.#lastIndex = index;
    this.#segments[this.#segments.length - 1]!.to = index + 1;
    this.#terms.append(index, term);
    if (kind === "config") this.#configurations.push(index);
  }

  /**
   * Forgets the oldest segment and its entries, and returns this segment. The log then begins with the next segment.
   */
  dropFirst(): StoredSegment {
    assert(this.#segments.length > 1, "the newest segment is never dropped");
    const dropped = this.#segments.shift()!;
    this.#firstIndex = dropped.to;
    this.#terms.forgetBefore(dropped.to);
    const following = this.#configurations.findIndex((index) => index >= dropped.to);
    this.#configurations.splice(0, following < 0 ? this.#configurations.length : following);
    return dropped;
  }

  /** Returns the segment file that holds log entry `index`, which must lie in [firstIndex, lastIndex]. */
  segmentOf(index: Index): StoredSegment {
    let low = 0;
    let high = this.#segments.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#segments[middle]!.from <= index) low = middle;
      else high = middle - 1;
    }
    const segment = this.#segments[low]!;
    assert(segment.from <= index && index < segment.to, "every entry stands in one segment");
    return segment;
  }
}

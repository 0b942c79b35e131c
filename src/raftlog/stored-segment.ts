import { assert } from "../lib/assert.ts";
import type { Index } from "../raft/types.ts";
import { type SegmentHeader, segmentHeaderBytes } from "./segment.ts";

/**
 * A segment has a sparse index in memory. The file offsets in that index are about this many bytes apart. To find an entry,
 * a read scans at most this many bytes plus one batch.
 */
const markSpacingBytes = 128 * 1024;

/**
 * The in-memory metadata of one segment file. This object takes a few hundred bytes, plus 16 bytes for each 128 KiB of the
 * file.
 *
 * Invariant: the segment contains the entries with the log indexes [from, to), in ascending order. `from <= to`.
 */
export class StoredSegment {
  readonly path: string;
  readonly header: SegmentHeader;
  /** The size of the file, including preallocated space. */
  fileBytes: number;
  from: Index;
  to: Index;
  /** The offset after the last batch that was added with `addBatch`. All batches before this offset are complete. */
  contentBytes = segmentHeaderBytes;
  /** A sparse index, ascending: the batch at file offset `#markOffsets[i]` begins with the entry `#markIndexes[i]`. */
  readonly #markIndexes: Index[] = [];
  readonly #markOffsets: number[] = [];

  constructor(path: string, header: SegmentHeader, fileBytes: number) {
    this.path = path;
    this.header = header;
    this.fileBytes = fileBytes;
    this.from = header.firstIndex;
    this.to = header.firstIndex;
  }

  /** Records that the file holds a complete batch at bytes [offset, limit), whose first entry has the log index `index`. */
  addBatch(index: Index, offset: number, limit: number): void {
    assert(offset >= this.contentBytes, "batches are added in the order of the file");
    this.contentBytes = limit;
    const last = this.#markOffsets[this.#markOffsets.length - 1];
    if (last !== undefined && offset - last < markSpacingBytes) return;
    this.#markIndexes.push(index);
    this.#markOffsets.push(offset);
  }

  /** Returns the file offset from which to scan for log entry `index`: the start of its batch, or of an earlier one. */
  offsetBefore(index: Index): number {
    let low = 0;
    let high = this.#markIndexes.length - 1;
    assert(high >= 0 && this.#markIndexes[0]! <= index, "the entry stands in this segment");
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#markIndexes[middle]! <= index) low = middle;
      else high = middle - 1;
    }
    return this.#markOffsets[low]!;
  }
}

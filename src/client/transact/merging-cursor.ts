import { compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { isInRange, type KeyRange } from "../../wire/key-range.ts";
import { rangeRead } from "../reads/range-reads.ts";
import { type RowPage, ScannedRecord } from "../reads/scanned-record.ts";
import type { Coverage, ReadSet } from "./read-set.ts";
import type { RevisionReader } from "./revision-reader.ts";
import type { SeenKeys } from "./seen-keys.ts";
import { type BufferedRange, type BufferedWrite, valueAfter } from "./write-buffer.ts";

export interface MergingCursorOptions {
  /** The name of the call in error messages. */
  readonly name: string;
  readonly range: KeyRange;
  readonly isReverse: boolean;
  /** 0 for no limit. */
  readonly limit: number;
  readonly needsValues: boolean;
}

/** Merges the stored keys of a range with the buffered writes, and notes in the read set how far it has come. */
export class MergingCursor {
  readonly #options: MergingCursorOptions;
  readonly #reader: RevisionReader;
  readonly #readSet: ReadSet;
  readonly #seen: SeenKeys;
  readonly #coverage: Coverage;
  /** The next write is the last of the list. */
  readonly #writes: BufferedWrite[];
  readonly #deletedRanges: readonly KeyRange[];
  #page: RowPage<ScannedRecord> | undefined;
  #at = 0;
  #count = 0;
  #loading: Promise<void> | undefined;

  constructor(
    options: MergingCursorOptions,
    reader: RevisionReader,
    readSet: ReadSet,
    seen: SeenKeys,
    buffered: BufferedRange,
  ) {
    this.#options = options;
    this.#reader = reader;
    this.#readSet = readSet;
    this.#seen = seen;
    this.#coverage = readSet.addRange(options.range, options.isReverse);
    this.#writes = options.isReverse ? buffered.writes : buffered.writes.reverse();
    this.#deletedRanges = buffered.deletedRanges;
  }

  /** Returns the next record, "end", or "load" if the caller must first await `load`. */
  next(): ScannedRecord | "end" | "load" {
    const { limit, isReverse } = this.#options;
    if (limit > 0 && this.#count === limit) return "end";
    for (;;) {
      const [stored, write] = [this.#page?.rows[this.#at], this.#writes.at(-1)];
      if (stored === undefined && (this.#page === undefined || this.#page.next !== undefined)) return "load";
      if (stored === undefined && write === undefined) break;
      const order =
        stored && write ? compareBytes(stored.key, write.key) * (isReverse ? -1 : 1) : stored ? -1 : 1;
      if (order <= 0) this.#pass(stored!);
      const record =
        order < 0
          ? this.#unlessDeleted(stored!)
          : this.#written(this.#writes.pop()!, order === 0 ? stored : undefined);
      if (record === undefined) continue;
      this.#coverage.lastKey = record.key;
      this.#count++;
      return record;
    }
    this.#coverage.isComplete = true;
    return "end";
  }

  load(): Promise<void> {
    this.#loading ??= this.#nextPage().finally(() => (this.#loading = undefined));
    return this.#loading;
  }

  async #nextPage(): Promise<void> {
    const { name, range, isReverse, needsValues } = this.#options;
    // Unlike "keys", "heads" have the revision and the lifetime that the conditions need.
    const asked = { ...rangeRead(needsValues ? "records" : "heads", range, 0), isReverse };
    this.#page = await (this.#page === undefined
      ? this.#reader.firstPage(name, { ...asked, limit: this.#storedKeysMax() })
      : this.#reader.page(name, this.#page.next!));
    this.#at = 0;
  }

  /** How many stored keys the limit can need, if the buffer hides some of them. 0 if that is unknown. */
  #storedKeysMax(): number {
    const { limit } = this.#options;
    if (limit === 0 || this.#deletedRanges.length > 0) return 0;
    const deletions = this.#writes.filter(({ value }) => value === undefined).length;
    return Math.min(limit + deletions, Number.MAX_SAFE_INTEGER);
  }

  #pass(stored: ScannedRecord): void {
    this.#at++;
    this.#readSet.addKey(stored.key, stored);
  }

  /** Without values, an addition only shows that its key exists. */
  #written(write: BufferedWrite, stored: ScannedRecord | undefined): ScannedRecord | undefined {
    if (write.addition !== undefined && stored !== undefined) this.#seen.addLifetime(stored);
    if (write.addition === undefined || this.#options.needsValues) return bufferedRecord(write, stored);
    return bufferedRecord({ key: write.key, value: emptyBytes }, stored);
  }

  #unlessDeleted(stored: ScannedRecord): ScannedRecord | undefined {
    return this.#deletedRanges.some((range) => isInRange(range, stored.key)) ? undefined : stored;
  }
}

/** A buffered write has no revision yet. */
export function bufferedRecord(write: BufferedWrite, stored?: ScannedRecord): ScannedRecord | undefined {
  const value = valueAfter(write, stored?.value);
  return value && new ScannedRecord(write.key, value, 0, 0, 0);
}

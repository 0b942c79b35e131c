import { type Bytes, compareBytes, copyBytes, successorOf } from "../../lib/bytes.ts";
import type { ShownRow } from "./shown-row.ts";
import { type Span, SpanList } from "./span-list.ts";

/** A span without a live key, from the sequence number `since` until now. */
export interface Gap extends Span {
  readonly since: number;
  /** About how many tombstones lie in it. The halves of a split gap both keep the number. */
  readonly tombstones: number;
}

interface KnownGap extends Gap {
  /** The value of `Gaps.changes` when it was found. An older view may have keys whose tombstones were gone by then. */
  readonly foundAt: number;
  lastUse: number;
}

/** The state that an iterator shows. */
export interface ReadPoint {
  /** The value of `Gaps.changes` when its view was taken. */
  readonly changes: number;
  readonly sequence: number;
}

/** An iterator over the present state that shows every tombstone. */
export interface TombstoneIterator {
  seek(target: Bytes): void;
  seekBefore(target: Bytes): void;
  next(): void;
  prev(): void;
  valid(): boolean;
  isDeleted(): boolean;
  key(): Bytes;
  row(): ShownRow;
  close(): void;
}

const bytesMax = 2 * 1024 * 1024;
/** One survey passes at most this many tombstones and known gaps, or bytes of names, so that a step stays short. */
const surveyedMax = 256;
const surveyedBytesMax = 1024 * 1024;

/**
 * Remembers where the store has only tombstones, so that iterators pass them once and jump over them from then on. A put
 * splits its gap. Nothing else can end one.
 */
export class Gaps {
  /** Counts the writes of the store, and the rises of its history floor. */
  changes = 0;
  /** Counts the tombstones and gaps that surveys have passed. */
  surveyed = 0;
  readonly #list = new SpanList<KnownGap>(bytesMax);
  readonly #open: () => TombstoneIterator;

  constructor(open: () => TombstoneIterator) {
    this.#open = open;
  }

  /** The known gaps, those that were used last first. */
  get all(): readonly Gap[] {
    return this.#list.items.toSorted((one, other) => other.lastUse - one.lastUse);
  }

  /** Takes a gap of the present state. It replaces those that it overlaps. */
  add({ start, end, since, tombstones }: Gap): void {
    this.#list.replace({ start, end }, { start, end, since, tombstones, foundAt: this.changes, lastUse: 0 });
  }

  willPut(key: Bytes): void {
    const gap = this.#list.items.length === 0 ? undefined : this.#list.find(key);
    if (gap === undefined) return;
    const halves = [
      { ...gap, end: copyBytes(key) },
      { ...gap, start: successorOf(key) },
    ];
    this.#list.replace(gap, ...halves.filter(({ start, end }) => compareBytes(start, end) < 0));
  }

  clear(): void {
    this.changes++;
    this.#list.clear();
  }

  /**
   * An iterator has met only tombstones from the key `first` to the key `last`, in either direction. Returns a span that
   * has `last` and that the iterator may jump over, if there is one.
   */
  around(first: Bytes, last: Bytes, moment: ReadPoint): Gap | undefined {
    const list = this.#list;
    const isWhole = list.find(last) !== undefined && list.find(last) === list.find(first);
    if (!isWhole && moment.changes === this.changes) this.#survey(first, compareBytes(first, last) < 0);
    const gap = list.find(last);
    if (gap === undefined || gap.foundAt > moment.changes || gap.since > moment.sequence) return undefined;
    list.use(gap);
    return gap;
  }

  /** Joins the tombstones and gaps from `first` on into one gap. */
  #survey(first: Bytes, isForward: boolean): void {
    const iterator = this.#open();
    let [start, end, since, tombstones, bytes] = [first, first, 0, 0, 0];
    try {
      if (isForward) iterator.seek(first);
      else iterator.seekBefore(successorOf(first));
      for (let visits = 0; visits < surveyedMax && iterator.valid() && iterator.isDeleted(); visits++) {
        if (bytes >= surveyedBytesMax) break;
        const key = iterator.key();
        bytes += key.length;
        this.surveyed++;
        const known = this.#list.find(key);
        if (visits === 0 || !isForward) start = known?.start ?? key;
        if (visits === 0 || isForward) end = known?.end ?? successorOf(key);
        since = Math.max(since, known?.since ?? iterator.row().modified);
        tombstones = Math.min(tombstones + (known?.tombstones ?? 1), 2 ** 32);
        if (known === undefined) isForward ? iterator.next() : iterator.prev();
        else if (isForward) iterator.seek(end);
        else iterator.seekBefore(start);
      }
    } finally {
      // A read that would wait for the disk throws. What was seen until then still holds.
      if (tombstones > 0) this.add({ start: copyBytes(start), end, since, tombstones });
      iterator.close();
    }
  }
}

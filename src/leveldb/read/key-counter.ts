import { type Bytes, compareBytes, copyBytes, equalBytes } from "../../lib/bytes.ts";
import type { MergingIterator } from "./merging-iterator.ts";
import { type Span, SpanList } from "./span-list.ts";

/** The number of live keys from some start up to `end`. */
export interface Counted {
  readonly count: number;
  readonly end: Bytes;
}

/** A span whose live keys were counted. Writes keep `count` right. */
interface CountedSpan extends Span {
  count: number;
  /** `count` holds from this sequence number on. */
  since: number;
  /** Counts at earlier sequence numbers. Each page of a long list asks for the same one. */
  past: Map<number, number> | undefined;
  /** The number of writes into the span since its count was last used. */
  writes: number;
  lastUse: number;
}

export interface KeyCounterSource {
  readonly sequence: () => number;
  /** Returns an iterator over heads that stops at tombstones. */
  readonly open: (sequence: number) => MergingIterator;
  /** Whether the key is alive now; undefined if that cannot be told at once. */
  readonly has: (key: Bytes) => boolean | undefined;
}

const bytesMax = 16 * 1024 * 1024;
const spanKeys = 256;
const spanKeysMin = spanKeys / 8;
const spanKeysMax = spanKeys * 4;
/** One scan ends after this many keys and tombstones, or bytes of their names. */
const visitsMax = 1024;
const visitedBytesMax = 4 * 1024 * 1024;
/** It also ends when its searches for gaps have passed this many tombstones. */
const surveyedMax = 4096;
/** One call adds up at most this many counted spans. */
const spansMax = 1024;
/** A write into a counted span costs a lookup. This many cost as much as counting it anew. */
const unusedWritesMax = 64;
const pastCountsMax = 8;

/** Counts live keys, and remembers the counts of counted spans. So a count reads rows only at the two ends of its range. */
export class KeyCounter {
  readonly #list = new SpanList<CountedSpan>(bytesMax);
  readonly #source: KeyCounterSource;

  constructor(source: KeyCounterSource) {
    this.#source = source;
  }

  /** Counts a first part of `span` as it was at `sequence`, with a bounded amount of work. */
  countSome(span: Span, sequence: number): Counted {
    const { start, end } = span;
    const list = this.#list;
    const place = list.placeOf(start);
    const known = this.#known(place, span, sequence);
    if (known.end !== start) return known;
    const next = list.items[place];
    if (next !== undefined && compareBytes(next.start, start) <= 0)
      return this.#countInside(next, span, sequence);
    const present = this.#source.sequence();
    const found = this.#scan(start, lower(end, next?.start ?? end), present);
    const countedSpan = {
      start: copyBytes(start),
      end: copyBytes(found.end),
      count: found.count,
      since: present,
      past: undefined,
      writes: 0,
      lastUse: 0,
    };
    if (found.count >= spanKeysMin) list.replace(countedSpan, countedSpan);
    return sequence >= present ? found : this.#countInside(countedSpan, span, sequence);
  }

  /** Call this before each write. */
  willWrite(key: Bytes, isPut: boolean, sequence: number): void {
    const countedSpan = this.#list.items.length === 0 ? undefined : this.#list.find(key);
    if (countedSpan === undefined) return;
    const existed = ++countedSpan.writes > unusedWritesMax ? undefined : this.#source.has(key);
    if (existed === isPut) return;
    countedSpan.count += isPut ? 1 : -1;
    countedSpan.since = sequence;
    if (existed === undefined || countedSpan.count < spanKeysMin || countedSpan.count > spanKeysMax)
      this.#list.replace(countedSpan);
  }

  clear(): void {
    this.#list.clear();
  }

  /** Adds up the counted spans that follow each other from the start of `span` on, as long as their counts are known. */
  #known(place: number, { start, end }: Span, sequence: number): Counted {
    const list = this.#list;
    let [count, reached] = [0, start];
    for (let at = place; at < Math.min(list.items.length, place + spansMax); at++) {
      const countedSpan = list.items[at]!;
      const own = sequence >= countedSpan.since ? countedSpan.count : countedSpan.past?.get(sequence);
      if (
        own === undefined ||
        !equalBytes(countedSpan.start, reached) ||
        compareBytes(countedSpan.end, end) > 0
      )
        break;
      list.use(countedSpan);
      countedSpan.writes = 0;
      count += own;
      reached = countedSpan.end;
    }
    return { count, end: reached };
  }

  #countInside(countedSpan: CountedSpan, { start, end }: Span, sequence: number): Counted {
    const found = this.#scan(start, lower(end, countedSpan.end), sequence, visitsMax);
    const isWhole = equalBytes(start, countedSpan.start) && equalBytes(found.end, countedSpan.end);
    if (!isWhole || sequence >= countedSpan.since) return found;
    if (countedSpan.past === undefined || countedSpan.past.size >= pastCountsMax)
      countedSpan.past = new Map();
    countedSpan.past.set(sequence, found.count);
    return found;
  }

  #scan(start: Bytes, end: Bytes, sequence: number, keysMax = spanKeys): Counted {
    const iterator = this.#source.open(sequence);
    try {
      let [count, bytes] = [0, 0];
      iterator.seek(start);
      const surveyedEnd = iterator.surveyed + surveyedMax;
      for (let visits = 0; iterator.valid() && iterator.compareKey(end) < 0; visits++, iterator.next()) {
        const isLong = visits === visitsMax || bytes >= visitedBytesMax || iterator.surveyed >= surveyedEnd;
        if (count === keysMax || isLong) return { count, end: copyBytes(iterator.key()) };
        bytes += iterator.keyBytes();
        if (!iterator.isDeleted()) count++;
      }
      return { count, end };
    } finally {
      iterator.close();
    }
  }
}

function lower(one: Bytes, other: Bytes): Bytes {
  return compareBytes(one, other) <= 0 ? one : other;
}

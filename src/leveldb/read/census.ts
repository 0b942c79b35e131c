import { type Bytes, compareBytes, copyBytes, equalBytes } from "../../lib/bytes.ts";
import type { MergingIterator } from "./merging-iterator.ts";
import { type Span, SpanList } from "./span-list.ts";

/** The number of live keys from some start up to `end`. */
export interface Counted {
  readonly count: number;
  readonly end: Bytes;
}

/** A span whose live keys were counted. Writes keep `count` right. */
interface District extends Span {
  count: number;
  /** `count` holds from this sequence number on. */
  since: number;
  /** Counts at earlier sequence numbers. Each page of a long list asks for the same one. */
  past: Map<number, number> | undefined;
  /** The writes since it was last asked. */
  writes: number;
  lastUse: number;
}

export interface CensusSource {
  readonly sequence: () => number;
  /** Returns an iterator over heads that stops at tombstones. */
  readonly open: (sequence: number) => MergingIterator;
  /** Whether the key is alive now; undefined if that cannot be told at once. */
  readonly has: (key: Bytes) => boolean | undefined;
}

const bytesMax = 16 * 1024 * 1024;
const districtKeys = 256;
const districtKeysMin = districtKeys / 8;
const districtKeysMax = districtKeys * 4;
/** One scan ends after this many keys and tombstones. */
const visitsMax = 1024;
/** One call adds up at most this many districts. */
const districtsMax = 1024;
/** A write into a district costs a lookup. This many cost as much as counting it anew. */
const unusedWritesMax = 64;
const pastCountsMax = 8;

/** Counts live keys, and remembers the counts of districts. So a count reads rows only at the two ends of its range. */
export class Census {
  readonly #list = new SpanList<District>(bytesMax);
  readonly #source: CensusSource;

  constructor(source: CensusSource) {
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
    const district = {
      start: copyBytes(start),
      end: copyBytes(found.end),
      count: found.count,
      since: present,
      past: undefined,
      writes: 0,
      lastUse: 0,
    };
    if (found.count >= districtKeysMin) list.replace(district, district);
    return sequence >= present ? found : this.#countInside(district, span, sequence);
  }

  /** Call this before each write. */
  willWrite(key: Bytes, isPut: boolean, sequence: number): void {
    const district = this.#list.items.length === 0 ? undefined : this.#list.find(key);
    if (district === undefined) return;
    const existed = ++district.writes > unusedWritesMax ? undefined : this.#source.has(key);
    if (existed === isPut) return;
    district.count += isPut ? 1 : -1;
    district.since = sequence;
    if (existed === undefined || district.count < districtKeysMin || district.count > districtKeysMax)
      this.#list.replace(district);
  }

  clear(): void {
    this.#list.clear();
  }

  /** Adds up the districts that follow each other from the start of `span` on, as long as their counts are known. */
  #known(place: number, { start, end }: Span, sequence: number): Counted {
    const list = this.#list;
    let [count, reached] = [0, start];
    for (let at = place; at < Math.min(list.items.length, place + districtsMax); at++) {
      const district = list.items[at]!;
      const own = sequence >= district.since ? district.count : district.past?.get(sequence);
      if (own === undefined || !equalBytes(district.start, reached) || compareBytes(district.end, end) > 0)
        break;
      list.use(district);
      district.writes = 0;
      count += own;
      reached = district.end;
    }
    return { count, end: reached };
  }

  #countInside(district: District, { start, end }: Span, sequence: number): Counted {
    const found = this.#scan(start, lower(end, district.end), sequence, visitsMax);
    const isWhole = equalBytes(start, district.start) && equalBytes(found.end, district.end);
    if (!isWhole || sequence >= district.since) return found;
    if (district.past === undefined || district.past.size >= pastCountsMax) district.past = new Map();
    district.past.set(sequence, found.count);
    return found;
  }

  #scan(start: Bytes, end: Bytes, sequence: number, keysMax = districtKeys): Counted {
    const iterator = this.#source.open(sequence);
    try {
      let count = 0;
      iterator.seek(start);
      for (let visits = 0; iterator.valid() && iterator.compareKey(end) < 0; visits++, iterator.next()) {
        if (count === keysMax || visits === visitsMax) return { count, end: copyBytes(iterator.key()) };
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

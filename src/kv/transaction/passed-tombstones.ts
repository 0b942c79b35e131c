import { type Span, SpanList } from "../../leveldb/read/span-list.ts";
import { type Bytes, compareBytes, copyBytes } from "../../lib/bytes.ts";

/** A span whose keys were all deleted by the revision `since`, and not put again. */
interface DeletedSpan extends Span {
  readonly since: number;
  lastUse: number;
}

/** The fewest tombstones worth remembering as a span. Fewer are passed faster than they are jumped over. */
const tombstonesMin = 4;
/** The most tombstones in one remembered span. One late deletion makes a whole span useless for older revisions. */
const tombstonesMax = 256;
const bytesMax = 64 * 1024 * 1024;

/**
 * The tombstones that the ranges of one transaction have passed, so that its other ranges jump over them. No limit can count
 * tombstones, because each replica drops them at another time. The store's gaps are not enough: it forgets them, and one
 * late deletion makes a gap of any size useless for older revisions.
 */
export class PassedTombstones {
  readonly #list = new SpanList<DeletedSpan>(bytesMax);
  #open: { readonly start: Bytes; since: number; count: number } | undefined;

  /** Notes the next tombstone of a walk. It and all keys since the previous one were deleted by the revision `since`. */
  add(key: Bytes, since: number): void {
    if (this.#open?.count === tombstonesMax) this.stopAt(key, since);
    this.#open ??= { start: key, since, count: 0 };
    this.#open.since = Math.max(this.#open.since, since);
    this.#open.count++;
  }

  /** The walk's tombstones end before `end`. The keys since the last one were deleted by the revision `since`. */
  stopAt(end: Bytes, since: number): void {
    const open = this.#open;
    this.#open = undefined;
    if (open === undefined || open.count < tombstonesMin) return;
    const span = { start: copyBytes(open.start), end: copyBytes(end) };
    this.#list.replace(span, { ...span, since: Math.max(open.since, since), lastUse: 0 });
  }

  /** Call this when a walk ends, wherever it is. */
  walkEnded(): void {
    this.#open = undefined;
  }

  /** Returns the end of the known tombstones from `key` on, for a walk at `revision`. */
  endOf(key: Bytes, revision: number): Bytes | undefined {
    const { items } = this.#list;
    let end: Bytes | undefined;
    for (let at = this.#list.placeOf(key); at < items.length; at++) {
      const stretch = items[at]!;
      if (stretch.since > revision || compareBytes(stretch.start, end ?? key) > 0) break;
      end = stretch.end;
    }
    return end;
  }
}

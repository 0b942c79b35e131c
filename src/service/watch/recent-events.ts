import { type Bytes, copyBytes } from "../../lib/bytes.ts";
import type { EventKind } from "../../wire/history/event.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import { objectBytes, recentBytesMax } from "./watch-limits.ts";
import type { Bucket, KeptEvent } from "./watcher.ts";

/**
 * Creates an event to keep in memory, with a copy of `key`. `bucketCount` is the number of watcher groups that will hold a
 * pointer to the event. It is used only to estimate the event's memory use (`bytes`).
 */
export function keptEvent(revision: number, kind: EventKind, key: Bytes, bucketCount: number): KeptEvent {
  const record = kind === "put" ? "unread" : undefined;
  const bytes = objectBytes + key.length + 8 * bucketCount;
  return { revision, kind, key: copyBytes(key), record, previous: "unread", bytes };
}

/** Returns the index of the first event at or after `revision`, or `events.length` if none. `events` must be sorted. */
export function indexOfRevision(events: readonly KeptEvent[], revision: number): number {
  let low = 0;
  for (let high = events.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (events[middle]!.revision < revision) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** An in-memory cache of the newest changes to watched keys. All watchers share one copy of each event. */
export class RecentEvents {
  /** The cached events, sorted by revision. */
  readonly events: KeptEvent[] = [];
  /** The groups of watchers (`Bucket`) that have at least one cached event. */
  readonly #buckets = new Set<Bucket>();
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  add(event: KeptEvent, buckets: readonly Bucket[]): void {
    this.events.push(event);
    this.#bytes += event.bytes;
    for (const bucket of buckets) if (bucket.recent.push(event) === 1) this.#buckets.add(bucket);
    this.trim();
  }

  /**
   * Caches the key's new record or its previous record in `event`. Other watchers then need not read it from the store. The
   * cache may now exceed its memory limit, so call `trim` afterwards.
   */
  keep(event: KeptEvent, field: "record" | "previous", record: KeyRecord | undefined): void {
    // A view could keep a large block of the store in memory.
    event[field] =
      record === undefined || record.value.byteOffset === 0
        ? record
        : { ...record, value: copyBytes(record.value) };
    const bytes = record === undefined ? 0 : objectBytes + record.value.length;
    event.bytes += bytes;
    this.#bytes += bytes;
  }

  /** If the events take more than `recentBytesMax`, drops the oldest ones until they take at most half of it. */
  trim(): void {
    if (this.#bytes <= recentBytesMax) return;
    let count = 0;
    for (let bytes = this.#bytes; bytes > recentBytesMax / 2; count++) bytes -= this.events[count]!.bytes;
    this.dropUpTo(this.events[count - 1]!.revision);
  }

  /** Drops the events up to this revision. A watcher that still needs them reads them from the store. */
  dropUpTo(revision: number): void {
    for (const { bytes } of this.events.splice(0, indexOfRevision(this.events, revision + 1)))
      this.#bytes -= bytes;
    for (const bucket of this.#buckets) {
      const last = bucket.recent.splice(0, indexOfRevision(bucket.recent, revision + 1)).at(-1);
      if (last !== undefined) bucket.since = last.revision + 1;
      if (bucket.recent.length === 0) this.#buckets.delete(bucket);
    }
  }
}

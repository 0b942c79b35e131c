import type { StateMachine } from "../../kv/state-machine.ts";
import type { BucketIndex } from "./bucket-index.ts";
import { keptEvent } from "./recent-events.ts";
import { objectBytes, stretchBytes } from "./watch-limits.ts";
import type { Bucket, KeptEvent, Watcher } from "./watcher.ts";

/**
 * A part of the event history, loaded from the store for watchers that are behind. These watchers share one `Stretch`, so
 * 10,000 watches that resume together read the history only once. The events are grouped by watched key prefix.
 */
export class Stretch {
  /** This object covers the revisions from `#from` to `upTo`, both included. */
  readonly upTo: number;
  readonly #from: number;
  /**
   * The serial number of the newest `Bucket` (a group of watchers with the same key prefix) when the events were loaded.
   * This object has no events for buckets with higher numbers, because they did not exist yet.
   */
  readonly #lastBucket: number;
  readonly #events = new Map<Bucket, KeptEvent[]>();

  /**
   * Loads about `stretchBytes` of events from the store, starting at the revision `from`. That revision must exist, and must
   * be newer than `machine.compactRevision`. Throws a KvraftError if the store cannot be read.
   */
  constructor(machine: StateMachine, index: BucketIndex, from: number) {
    this.#from = from;
    this.#lastBucket = index.lastNumber;
    this.upTo = from;
    let bytes = 0;
    for (const { revision, kind, key, isLast } of machine.eventsFrom(from)) {
      const buckets = index.find(key);
      if (buckets !== undefined) this.#add(keptEvent(revision, kind, key, buckets.length), buckets);
      this.upTo = revision;
      bytes += objectBytes + key.length;
      if (isLast && bytes >= stretchBytes) break;
    }
  }

  /** Whether the loaded events include those that this watcher needs next. */
  serves({ revision, bucket }: Watcher): boolean {
    return revision >= this.#from && revision <= this.upTo && bucket.number <= this.#lastBucket;
  }

  eventsOf(bucket: Bucket): readonly KeptEvent[] {
    return this.#events.get(bucket) ?? [];
  }

  #add(event: KeptEvent, buckets: readonly Bucket[]): void {
    for (const bucket of buckets) {
      const events = this.#events.get(bucket);
      if (events === undefined) this.#events.set(bucket, [event]);
      else events.push(event);
    }
  }
}

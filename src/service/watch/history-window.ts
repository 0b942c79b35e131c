import type { StateReader } from "../../kv/state-reader.ts";
import type { RowPlace } from "../../wire/history/event.ts";
import type { BucketIndex } from "./bucket-index.ts";
import { keptEvent } from "./recent-events.ts";
import { objectBytes, timeScaleMax, windowBytes } from "./watch-limits.ts";
import type { Bucket, KeptEvent, Watcher } from "./watcher.ts";

/**
 * A part of the event history, loaded from the store for watchers that are behind. These watchers share one
 * `HistoryWindow`, so 10,000 watches that resume together read the history only once. The events are grouped by watched key
 * prefix.
 */
export class HistoryWindow {
  readonly #from: RowPlace;
  /** The first place that is not loaded. It lies inside of a revision only if that revision is very large. */
  readonly end: RowPlace;
  /**
   * The serial number of the newest `Bucket` (a group of watchers with the same key prefix) when the events were loaded.
   * This object has no events for buckets with higher numbers, because they did not exist yet.
   */
  readonly #lastBucket: number;
  readonly #events = new Map<Bucket, KeptEvent[]>();

  /**
   * Loads about `windowBytes` of events from the store, starting at `from`. The events of that revision must exist. Throws
   * a KvraftError if the store cannot be read.
   */
  constructor(machine: StateReader, index: BucketIndex, from: Watcher) {
    const bytesMax = Math.min(from.scale, timeScaleMax) * windowBytes;
    this.#from = { revision: from.revision, part: from.part };
    this.#lastBucket = index.lastNumber;
    let [revision, part, bytes] = [from.revision, from.part, 0];
    for (const event of machine.eventsFrom(revision, part)) {
      const isNewRow = event.part > part;
      part = event.part;
      if (isNewRow && bytes >= bytesMax) break;
      const buckets = index.find(event.key);
      if (buckets !== undefined)
        this.#add(keptEvent(revision, event.kind, event.key, buckets.length), buckets);
      bytes += objectBytes + event.key.length;
      if (!event.isLast) continue;
      revision++;
      part = 0;
      if (bytes >= bytesMax) break;
    }
    this.end = { revision, part };
  }

  /** Whether the loaded events include those that this watcher needs next. */
  serves({ revision, part, bucket }: Watcher): boolean {
    const [from, end] = [this.#from, this.end];
    if (bucket.number > this.#lastBucket) return false;
    if (revision === from.revision) return part === from.part;
    return (
      part === 0 &&
      revision > from.revision &&
      (revision < end.revision || (revision === end.revision && end.part > 0))
    );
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

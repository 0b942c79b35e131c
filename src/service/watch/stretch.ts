import type { StateMachine } from "../../kv/state-machine.ts";
import type { BucketIndex } from "./bucket-index.ts";
import { keptEvent } from "./recent-events.ts";
import { objectBytes, stretchBytes } from "./watch-limits.ts";
import type { Bucket, KeptEvent, Watcher } from "./watcher.ts";

/**
 * The events of some revisions in a row, read from the store and sorted into the buckets. All watchers that are behind at
 * these revisions use one stretch. So 10,000 watches that resume together read the history once.
 */
export class Stretch {
  /** The last revision. */
  readonly upTo: number;
  readonly #from: number;
  /** The stretch knows nothing about buckets with higher numbers. */
  readonly #lastBucket: number;
  readonly #events = new Map<Bucket, KeptEvent[]>();

  /** Requires a revision above the compacted one that exists. Throws a KvraftError when the store cannot be read. */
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

  /** Whether the stretch has the next events of this watcher. */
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

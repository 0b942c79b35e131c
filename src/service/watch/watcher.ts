import type { EventKind } from "../../kv/history/event-row.ts";
import type { EventPage, Selection } from "../../kv/history/watch-messages.ts";
import type { KeyRecord } from "../../kv/key-record.ts";
import type { Status } from "../../kv/result-status.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type Linked, LinkedList } from "../../lib/linked-list.ts";
import type { RefusalFacts, Source } from "../caller.ts";

/** Receives the events of one watch. A protocol adapter makes one for each watch. Its methods must not call the service. */
export interface WatchSink {
  readonly source: Source;
  /**
   * Takes the next page. The first page has no events. After a page with events, the next page comes only after
   * `Watches.resume`. Several watches may get the same object, so that an adapter can encode it once.
   */
  page(page: EventPage): void;
  /** Answers `Watches.askProgress`: `upTo` of the last page is the answer. */
  progress(): void;
  /** The service has refused or ended the watch. This is the last call. */
  ended(status: Status, text: string, facts?: RefusalFacts): void;
}

/** A change of a key. Its records are read when a watcher needs them. */
export interface KeptEvent {
  readonly revision: number;
  readonly kind: EventKind;
  readonly key: Bytes;
  record: KeyRecord | undefined | "unread";
  previous: KeyRecord | undefined | "unread";
  /** About how many bytes of memory the event takes. */
  bytes: number;
}

/** The watchers whose keys all begin with the same bytes, and the recent events of all keys that begin so. */
export class Bucket {
  /** A later bucket has a higher number. */
  readonly number: number;
  /** `recent` has all events of the bucket from this revision on. */
  since: number;
  readonly recent: KeptEvent[] = [];
  /** The watchers that have seen all events of the bucket, and wait for the next one. */
  readonly idle = new LinkedList<Watcher>();
  watcherCount = 0;

  constructor(number: number, since: number) {
    this.number = number;
    this.since = since;
  }
}

/** A place in the events of a bucket. */
export interface Position {
  /** The first revision whose events were not all sent. */
  readonly revision: number;
  /** How many events of the bucket in this revision are done. Above 0 only inside of a revision that needs several pages. */
  readonly passed: number;
}

/** One open watch. It holds a position and no events, so a watcher that does not read costs no further memory. */
export class Watcher implements Linked<Watcher>, Position {
  readonly sink: WatchSink;
  readonly selection: Selection;
  readonly bucket: Bucket;
  revision: number;
  passed = 0;
  /** `upTo` of the last page. */
  toldUpTo = 0;
  /** Whether the next page is sent even if it has no events. */
  isPageDue = false;
  isProgressAsked = false;
  /** Whether the watcher has got a page with events, and has not asked for the next one. */
  isPaused = false;
  previous: Watcher | undefined = undefined;
  next: Watcher | undefined = undefined;
  isListed = false;
  #queue: LinkedList<Watcher> | undefined = undefined;

  constructor(sink: WatchSink, selection: Selection, bucket: Bucket, from: number) {
    this.sink = sink;
    this.selection = selection;
    this.bucket = bucket;
    this.revision = from;
  }

  get isIdle(): boolean {
    return this.#queue === this.bucket.idle;
  }

  /** Moves the watcher to the end of a queue. A watcher is in one queue, or in none while it is paused. */
  moveTo(queue: LinkedList<Watcher> | undefined): void {
    this.#queue?.remove(this);
    this.#queue = queue;
    // A paused watcher must not keep its former neighbours in memory.
    this.previous = this.next = undefined;
    queue?.add(this);
  }
}

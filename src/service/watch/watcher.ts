import type { EventKind } from "../../kv/history/event-row.ts";
import type { EventPage, Selection } from "../../kv/history/watch-messages.ts";
import type { KeyRecord } from "../../kv/key-record.ts";
import type { Status } from "../../kv/result-status.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { type Linked, LinkedList } from "../../lib/linked-list.ts";
import type { Asker, RefusalFacts } from "../caller.ts";

/** Receives the events of one watch, and passes them on to the client. Its methods must not call back into the service. */
export interface WatchSink extends Asker {
  /**
   * Receives the next page (batch) of events. The first page has no events. After a page with events, the watch pauses until
   * `Watches.resume`. Several watches may get the same `page` object, so it needs to be encoded only once.
   */
  page(page: EventPage): void;
  /**
   * Answers `Watches.askProgress`. A call of `page` always comes first: its `upTo` is the revision that the watch has
   * reached.
   */
  progress(): void;
  /** Called when the service refuses or terminates the watch. The sink gets no further calls. */
  ended(status: Status, text: string, facts?: RefusalFacts): void;
}

/** A change of a key, held in memory for watchers. `record` and `previous` are loaded from the store on demand. */
export interface KeptEvent {
  readonly revision: number;
  readonly kind: EventKind;
  readonly key: Bytes;
  record: KeyRecord | undefined | "unread";
  previous: KeyRecord | undefined | "unread";
  /** About how many bytes of memory the event takes. */
  bytes: number;
}

/** A group of watchers whose ranges share a key prefix, with the recent events of the keys under that prefix. */
export class Bucket {
  /** A serial number, assigned in the order in which buckets are created. */
  readonly number: number;
  /** `recent` has all events of the bucket from this revision on. */
  since: number;
  readonly recent: KeptEvent[] = [];
  /** The watchers that have seen all events of this bucket, and wait for a new event. */
  readonly idle = new LinkedList<Watcher>();
  watcherCount = 0;

  constructor(number: number, since: number) {
    this.number = number;
    this.since = since;
  }
}

/** A watcher's cursor: where its next page of events starts. */
export interface Position {
  /** The oldest revision that may still have events to send to the watcher. */
  readonly revision: number;
  /**
   * If a page ended in the middle of `revision`, the next page skips this many events of that revision. Otherwise 0.
   * The number counts all events of the watcher's group (`Bucket`), even those that this watcher does not receive.
   */
  readonly passed: number;
}

/**
 * One open watch. It stores only a position in the history and queues no events, so a slow client costs no extra memory.
 */
export class Watcher implements Linked<Watcher>, Position {
  readonly sink: WatchSink;
  readonly selection: Selection;
  readonly bucket: Bucket;
  revision: number;
  passed = 0;
  /** The revision last reported to the client as completely delivered (`EventPage.upTo`). */
  toldUpTo = 0;
  /** Forces the next page to be sent even if it has no events, to report progress to the client. */
  isPageDue = false;
  isProgressAsked = false;
  /** Flow control: true after a page with events was sent, until the client asks for the next one. */
  isPaused = false;
  /** False until the watch has got its first page. */
  hasBegun = false;
  /** True if no newer event was waiting when the server built the last page (batch of events) for this watcher. */
  isCaughtUp = false;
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
    // Clear the old list links, so that they do not keep other watchers from being garbage collected.
    this.previous = this.next = undefined;
    queue?.add(this);
  }
}

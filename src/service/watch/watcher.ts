import type { Bytes } from "../../lib/bytes.ts";
import { type Linked, LinkedList } from "../../lib/linked-list.ts";
import type { Reservation } from "../../rpc/memory/reservation.ts";
import type { EventKind } from "../../wire/history/event.ts";
import type { EventPage, Selection } from "../../wire/history/watch-messages.ts";
import type { KeyRecord } from "../../wire/key-record.ts";
import type { Status } from "../../wire/result-status.ts";
import type { MeteredSender } from "../activity/metered-request.ts";
import type { CallerIdentity, RefusalFacts } from "../caller.ts";
import { eventPageBytes, scaleMax, totalScaleMax } from "./watch-limits.ts";

export interface WatchPage extends EventPage {
  /** Whether the events come from the cache of recent events, which means that the watcher keeps up. */
  readonly isRecent?: boolean;
}

/** Receives the events of one watch, and passes them on to the client. Its methods may close watches. */
export interface WatchSink extends CallerIdentity {
  /** The client, for the reports of who holds watches. */
  readonly sender?: MeteredSender;
  /** Whether the watch goes on without `Watches.resume`. Read after each page. */
  readonly wantsNextPage?: boolean;
  /** Whether a halted standby refuses the watch even if it has events for it. */
  readonly isRefusedAfterHalt?: boolean;
  /**
   * Receives the next page (batch) of events. The first page has no events. After a page with events, the watch pauses until
   * `Watches.resume`. Several watches may get the same `page` object, so it needs to be encoded only once.
   */
  page(page: WatchPage): void;
  /**
   * Answers a client's progress request (`Watches.askProgress`): tells the client which revision the watch has reached. The
   * service calls `page` right before this method, and the revision to report is that page's `upTo`.
   */
  progress(): void;
  /** Called when the server refuses or ends the watch. No method of this object is called afterwards. */
  ended(status: Status, text: string, facts?: RefusalFacts): void;
}

/**
 * A change of a key, held in memory for watchers. `record` is the key's state after the change, and `previous` its state
 * before. "unread" means that the field has not been loaded from the store yet.
 */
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
  /** The id of this bucket. A bucket that is created later has a higher id. */
  readonly number: number;
  /**
   * The array `recent` holds all of this bucket's events from this revision on. Older events must be read from the store.
   */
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
  /** The search for the watcher's next events starts at this revision. All earlier revisions are done. */
  readonly revision: number;
  /** The stored row of a very large revision from which `passed` counts (kv/history/event-row.ts). Normally 0. */
  readonly part: number;
  /**
   * How many events of `revision` the earlier pages have already covered. This is 0 unless the events of that revision span
   * several pages. The count includes all events of the watcher's group (`Bucket`), even those that this watcher filters
   * out.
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
  readonly memory: Reservation;
  revision: number;
  part = 0;
  passed = 0;
  /** The server has told the client that all events of this watch up to this revision were sent. */
  toldUpTo = 0;
  /** Forces the next page to be sent even if it has no events, to report progress to the client. */
  isPageDue = false;
  isProgressAsked = false;
  /** Flow control: true after a page with events was sent, until the client asks for the next one. */
  isPaused = false;
  /** True once the server has sent the first, empty page, which tells the client that the watch is open. */
  hasBegun = false;
  /** True if the last page of events sent to this watcher brought it up to date, as of the time when the page was built. */
  isCaughtUp = false;
  /** The factor by which this watcher's pages exceed the usual size and time budget. See `adapt`. */
  scale = 1;
  /** By how many revisions this watcher was behind after its last page. */
  #lag = Number.POSITIVE_INFINITY;
  /** How often this watcher's next page has had to wait for the disk. */
  coldReads = 0;
  previous: Watcher | undefined = undefined;
  next: Watcher | undefined = undefined;
  isListed = false;
  #queue: LinkedList<Watcher> | undefined = undefined;

  constructor(sink: WatchSink, selection: Selection, bucket: Bucket, from: number) {
    this.sink = sink;
    this.selection = selection;
    this.bucket = bucket;
    this.memory = sink.source.memory.reserve();
    this.revision = from;
  }

  get isIdle(): boolean {
    return this.#queue === this.bucket.idle;
  }

  /**
   * Adjusts `scale`. A watcher gets only one page per round trip, however fast clients write, so its pages double in size
   * until its lag shrinks.
   */
  adapt(newestRevision: number, pageBytes: number, grownCount: number): void {
    const lag = newestRevision + 1 - this.revision;
    const most = Math.min(scaleMax, totalScaleMax / Math.max(grownCount, this.bucket.watcherCount));
    const isNeedless = lag <= 0 && pageBytes < (this.scale * eventPageBytes) / 8;
    if (lag > 0 && lag >= this.#lag && 2 * this.scale <= most) this.scale *= 2;
    else if (this.scale > 1 && (isNeedless || this.scale > most)) this.scale /= 2;
    this.#lag = lag;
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

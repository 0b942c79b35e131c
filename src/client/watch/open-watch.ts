import type { Selection, WatchOrder } from "../../wire/history/watch-messages.ts";
import { KVError } from "../kv-error.ts";
import type { CauseOption } from "./delay-warning.ts";
import { isTimedOut } from "./timeout-signal.ts";
import type { UpdatePage, WatchEvent, WatchUpdate } from "./watch-event.ts";
import type { WatchOptions } from "./watch-options.ts";

/** A stream of changes to the watched keys. Read it with one `for await` loop. Leaving the loop closes the watch. */
export interface Watch extends AsyncIterable<WatchUpdate> {
  /**
   * Resolves with a revision when a server accepts the watch. The watch delivers the changes after that revision. Rejects if
   * the watch ends before a server accepts it. You do not have to await this promise.
   */
  readonly started: Promise<number>;
  /**
   * Requests a progress report, which is an update without events. The report confirms that the watch has delivered all
   * events up to its `revision`. Several requests within a short time may get only one report.
   */
  requestProgress(): void;
  /** Closes the watch. A `for await` loop over it ends normally, without further updates. */
  close(): void;
  [Symbol.dispose](): void;
}

export interface WatchOwner {
  /**
   * Sends a watch command (open, resume, progress or close) to the server. Drops it when there is no connection, because
   * the next connection reopens all watches.
   */
  order(order: WatchOrder): void;
  ended(watch: OpenWatch): void;
  /** The signal of a timeout has closed a watch that ran. */
  timedOut(): void;
}

type Next = IteratorResult<WatchUpdate, undefined>;

/**
 * The client's side of one watch. It buffers updates until the application reads them, and asks the server for more only
 * when the buffer is empty. So it holds at most one page (batch) of events, or one revision that needs several pages.
 */
export class OpenWatch implements Watch, AsyncIterator<WatchUpdate, undefined> {
  readonly id: number;
  readonly options: WatchOptions & CauseOption;
  readonly #owner: WatchOwner;
  readonly #selection: Selection;
  readonly #started = Promise.withResolvers<number>();
  /**
   * The first revision whose events the watch delivers. 0 means "not known yet": if the program gave no `from` option, the
   * client must first ask the leader for the current revision.
   */
  from = 0;
  /** All events up to this revision have arrived. */
  #upTo = 0;
  /** Buffers the events of one revision until all have arrived. A revision can span several pages. */
  #part: WatchEvent[] = [];
  #updates: WatchUpdate[] = [];
  #at = 0;
  /**
   * The state of the watch on the current connection. "paused" means that the server has sent a batch of events, and sends
   * no more until the client asks with `resume`.
   */
  #state: "unopened" | "open" | "paused" = "unopened";
  #isProgressAsked = false;
  /** The calls of `next` that wait for an update. */
  readonly #readers: ((next: Promise<Next> | Next) => void)[] = [];
  #end: { error: unknown } | undefined;
  #hasStarted = false;
  readonly #abort = (): void => {
    if (this.#hasStarted && isTimedOut(this.options.signal)) this.#owner.timedOut();
    this.stop(new KVError("not-done", "Aborted", "Cannot watch: the call was aborted"));
  };

  constructor(owner: WatchOwner, id: number, selection: Selection, options: WatchOptions) {
    this.#owner = owner;
    this.id = id;
    this.#selection = selection;
    this.options = options;
    // Avoid an unhandled rejection if nobody awaits `started`. Iterating the watch reports the failure, too.
    this.started.catch(() => {});
    if (options.signal?.aborted) this.#abort();
    else options.signal?.addEventListener("abort", this.#abort);
  }

  get started(): Promise<number> {
    return this.#started.promise;
  }

  get isEnded(): boolean {
    return this.#end !== undefined;
  }

  /** Whether `next` has an update that needs no waiting. */
  get hasUpdate(): boolean {
    return this.#at < this.#updates.length;
  }

  requestProgress(): void {
    if (!this.#isProgressAsked && this.#state !== "unopened" && !this.isEnded)
      this.#owner.order({ type: "progress", id: this.id });
    this.#isProgressAsked = true;
  }

  close(): void {
    this.stop(undefined);
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<Next> {
    if (this.#at < this.#updates.length) return Promise.resolve(this.#take());
    if (this.#end === undefined) return new Promise((resolve) => this.#readers.push(resolve));
    const { error } = this.#end;
    return error === undefined ? Promise.resolve({ done: true, value: undefined }) : Promise.reject(error);
  }

  async return(): Promise<Next> {
    this.close();
    return { done: true, value: undefined };
  }

  // ---- called by ClientWatches ----

  /**
   * Continues the watch on a new connection. If only some events of a revision have arrived, drops them, so that the whole
   * revision is fetched again.
   */
  reopen(): void {
    this.#state = "unopened";
    this.#part = [];
    this.#askForMore();
  }

  takePage({ updates, upTo }: UpdatePage): void {
    this.#hasStarted = true;
    this.#started.resolve(this.from - 1);
    for (const update of updates) {
      if (this.#part.length > 0 && update.revision !== this.#part[0]!.revision) this.#completePart();
      if (this.#part.length === 0 && update.revision <= upTo) this.#updates.push(update);
      else for (const event of update.events) this.#part.push(event);
    }
    if (this.#part.length > 0 && this.#part[0]!.revision <= upTo) this.#completePart();
    // The server has sent all events up to the revision `upTo`. That counts as progress only if the watch had not reached
    // `upTo` before. After a reconnect, the new server may be behind the old one.
    const isFurther = upTo > Math.max(this.#upTo, this.from - 1, this.#updates.at(-1)?.revision ?? 0);
    this.#upTo = Math.max(this.#upTo, upTo);
    if (updates.length > 0) this.#state = "paused";
    if (isFurther && this.options.progress === true) this.#addProgress();
    this.#deliver();
  }

  takeProgress(): void {
    this.#isProgressAsked = false;
    this.#addProgress();
    this.#deliver();
  }

  /** Ends the watch. The program can still read the buffered updates. After them, the iterator throws `error`, if given. */
  finish(error: unknown): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#part = [];
    this.options.signal?.removeEventListener("abort", this.#abort);
    if (this.#upTo === 0)
      this.#started.reject(error ?? new KVError("not-done", "Closed", "Cannot watch: the watch is closed"));
    if (this.#state !== "unopened") this.#owner.order({ type: "close", id: this.id });
    this.#owner.ended(this);
    for (const reader of this.#readers.splice(0)) reader(this.next());
  }

  /** Ends the watch like `finish`, but discards the buffered updates. */
  stop(error: unknown): void {
    this.#updates = [];
    this.#at = 0;
    this.finish(error);
  }

  #completePart(): void {
    this.#updates.push({ revision: this.#part[0]!.revision, events: this.#part });
    this.#part = [];
  }

  /** Buffers a progress report (an update without events). Of consecutive unread reports, only the newest is kept. */
  #addProgress(): void {
    if (this.#updates.at(-1)?.events.length === 0) this.#updates.pop();
    this.#updates.push({ revision: this.#upTo, events: [] });
  }

  #deliver(): void {
    while (this.#readers.length > 0 && this.#updates.length > 0) this.#readers.shift()!(this.#take());
    this.#askForMore();
  }

  #take(): Next {
    const value = this.#updates[this.#at++]!;
    if (this.#at === this.#updates.length) {
      this.#updates = [];
      this.#at = 0;
      this.#askForMore();
    }
    return { done: false, value };
  }

  #askForMore(): void {
    const { id } = this;
    const state = this.#state;
    if (state === "open" || this.#updates.length > 0 || this.from === 0 || this.isEnded) return;
    this.#state = "open";
    if (state === "paused") return this.#owner.order({ type: "resume", id });
    const from = Math.max(this.from, this.#upTo + 1);
    this.#owner.order({ type: "open", id, from, selection: this.#selection });
    if (this.#isProgressAsked) this.#owner.order({ type: "progress", id });
  }
}

import type { Clock } from "../env/clock.ts";
import { TimeShare } from "../env/scheduler.ts";
import { Queue } from "../lib/queue.ts";

/** A connection whose input waits for a later iteration of the event loop. */
export interface Reader {
  /**
   * Processes the buffered input. Each iteration of the event loop has a budget of time and bytes for input. If the budget
   * runs out while input remains, this method must call `ReadBudget.enqueue` to continue in a later iteration.
   */
  readMore(): void;
}

export interface ReadBudgetOptions {
  /** The maximum time to spend on reading input in one iteration of the event loop, in ms. */
  readonly ms: number;
  /** How many bytes of input may be read in one iteration of the event loop. */
  readonly bytesMax: number;
  /**
   * Returns a limit for the unanswered requests of one connection. At the limit, the server stops reading from that
   * connection. If this option is omitted, there is no backpressure. Omit it for connections between members: two members
   * that stop reading from each other could deadlock.
   */
  readonly openRequestsMax?: () => number;
}

/**
 * Limits the time and the bytes spent on network input in one iteration of the event loop, so that a flood of requests
 * cannot starve heartbeats, timers and writes. Input beyond this budget is queued for a later iteration.
 */
export class ReadBudget {
  readonly #time: TimeShare;
  readonly #bytesMax: number;
  readonly #openRequestsMax: (() => number) | undefined;
  #bytes = 0;
  /** How many more input chunks may be read before the time budget is checked again. */
  #untilCheck = 0;
  /** The connections that have unread input, and wait to read it in a later iteration of the event loop. */
  readonly #queue = new Queue<Reader>();

  constructor(clock: Clock, options: ReadBudgetOptions) {
    this.#time = new TimeShare(clock, options.ms, this.#end);
    this.#bytesMax = options.bytesMax;
    this.#openRequestsMax = options.openRequestsMax;
  }

  get openRequestsMax(): number {
    return this.#openRequestsMax?.() ?? Number.POSITIVE_INFINITY;
  }

  /** Whether reading from `link` must pause, because it has too many unanswered requests or too much unsent output. */
  mustWait(link: { readonly openRequests: number; isBacklogged(): boolean }): boolean {
    if (this.#openRequestsMax === undefined) return false;
    return link.openRequests >= this.#openRequestsMax() || link.isBacklogged();
  }

  /**
   * Returns whether this iteration of the event loop has budget left to read another chunk. If so, counts `bytes` as used.
   */
  take(bytes: number): boolean {
    const mayTake = --this.#untilCheck <= 0 ? this.hasTimeLeft() : this.#bytes < this.#bytesMax;
    if (mayTake) this.#bytes += bytes;
    return mayTake;
  }

  /** Whether this iteration of the event loop has both time and bytes left in its budget for reading input. */
  hasTimeLeft(): boolean {
    this.#time.begin();
    if (this.#bytes >= this.#bytesMax) return false;
    const isOver = !this.#time.hasTime();
    this.#untilCheck = isOver ? 0 : chunksPerCheck;
    return !isOver;
  }

  /**
   * Whether any connection has input that waits for a later iteration of the event loop. New input must then wait behind it.
   */
  get hasWaiting(): boolean {
    return this.#queue.length > 0;
  }

  /** Queues a connection that still has unprocessed input. A later iteration of the event loop calls its `readMore`. */
  enqueue(reader: Reader): void {
    this.#time.begin();
    this.#queue.push(reader);
  }

  readonly #end = (): void => {
    this.#bytes = 0;
    this.#untilCheck = 0;
    // Let the waiting connections read, round-robin. If one cannot finish its input, it goes to the back of the queue.
    while (this.hasWaiting && this.hasTimeLeft()) this.#queue.shift().readMore();
  };
}

/**
 * The time limit for reading input is checked only once per this many input chunks, because reading the clock is slow
 * compared with handling a small request.
 */
const chunksPerCheck = 4;

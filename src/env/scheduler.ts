import type { Clock } from "./clock.ts";

/**
 * How long each kind of work may run in one iteration of the event loop, in ms. The rest waits for the next iteration, so
 * that no kind delays heartbeats or the other kinds. A step that has begun runs to its end.
 */
export const shareMs = {
  /** Reading from the clients of the native protocol. */
  clientInput: 4,
  /** Peers have a limit too, because a client could claim to be one. */
  peerInput: 4,
  /** Parsing and encoding HTTP, once for short and once for long steps of each port. */
  http: 2,
  /** Applying committed entries. */
  apply: 4,
  /** Reads of single keys. */
  smallReads: 4,
  /** Beginning slices of ranges and transactions. The last one still gets its whole `readSlice` or `listPage`. */
  longReads: 1,
  readSlice: 1,
  /** A page of a read with a limit. Its client waits for the whole list, which should need one round trip. */
  listPage: 4,
  /** Sending watch events. Blocked, up-to-date and lagging watchers each get this much time. */
  watchers: 1,
  /** One page of events. A watcher that falls behind gets a multiple. */
  eventPage: 1,
  /** Copying the values of recent events before a compaction, for the watchers that still need them. */
  preserveEvents: 10,
  /** Searching the expiry index for outdated rows. */
  expirySweep: 2,
  /** Reading changes for the continuous backup. */
  savedChanges: 0.5,
} as const;

/** Times one kind of work. Its time runs from `begin`, or from the first `hasTime` after `reset`. */
export class TimeShare {
  readonly #clock: Clock;
  readonly #ms: number;
  readonly #nextIteration: (() => void) | undefined;
  #hasBegun = false;
  #untilMs = 0;

  /** With `nextIteration`, a share that has begun resets itself in the next iteration, and then calls that function. */
  constructor(clock: Clock, ms: number, nextIteration?: () => void) {
    this.#clock = clock;
    this.#ms = ms;
    this.#nextIteration = nextIteration;
  }

  /** Starts the time, unless it runs already. */
  begin(): void {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    this.#untilMs = this.#clock.monotonicMs() + this.#ms;
    if (this.#nextIteration !== undefined) this.#clock.soon(this.#renew);
  }

  reset(): void {
    this.#hasBegun = false;
  }

  /** Starts the time anew, and makes it `factor` times as long. */
  restart(factor = 1): void {
    this.reset();
    this.begin();
    this.#untilMs += (factor - 1) * this.#ms;
  }

  readonly hasTime = (): boolean => {
    if (this.#hasBegun) return this.#clock.monotonicMs() < this.#untilMs;
    this.begin();
    return true;
  };

  readonly #renew = (): void => {
    this.reset();
    this.#nextIteration!();
  };
}

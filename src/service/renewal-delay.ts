import type { Clock } from "../env/clock.ts";

const intervalMs = 20;

/** Lets the renewals for which no caller waits begin together, so that they share messages and a log entry. */
export class RenewalDelay {
  readonly #clock: Clock;
  #next: Promise<void> | undefined;
  #lastMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves at the end of this iteration of the event loop, but no sooner than `intervalMs` after the last time. */
  next(): Promise<void> {
    this.#next ??= new Promise((resolve) => {
      const end = (): void => {
        this.#next = undefined;
        this.#lastMs = this.#clock.monotonicMs();
        resolve();
      };
      const leftMs = this.#lastMs + intervalMs - this.#clock.monotonicMs();
      if (leftMs > 0) this.#clock.after(leftMs, end);
      else this.#clock.soon(end);
    });
    return this.#next;
  }
}

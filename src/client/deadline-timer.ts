import type { Clock, Timer } from "../env/clock.ts";
import { deadlineGraceMs } from "./client-limits.ts";

/**
 * One timer shared by the deadlines of many calls. It fires shortly after the earliest deadline. It is not reset when a
 * call finishes in time, so it may fire when no call is overdue.
 */
export class DeadlineTimer {
  readonly #clock: Clock;
  readonly #expired: () => void;
  #timer: Timer | undefined;
  #atMs = Number.POSITIVE_INFINITY;

  /** `expired` runs when the timer fires. It must reject the overdue calls, and pass the next deadline to `watch`. */
  constructor(clock: Clock, expired: () => void) {
    this.#clock = clock;
    this.#expired = expired;
  }

  /** Registers a deadline on the monotonic clock. Reschedules the timer if this deadline is the earliest one. */
  watch(deadlineMs: number): void {
    if (deadlineMs >= this.#atMs || deadlineMs === Number.POSITIVE_INFINITY) return;
    this.#timer?.cancel();
    this.#atMs = deadlineMs;
    // A request in flight has its own timeout, which also reports whether the request was sent. Fire this timer a little
    // late, so that the request's own timeout comes first.
    const waitMs = Math.max(0, deadlineMs - this.#clock.monotonicMs()) + deadlineGraceMs;
    this.#timer = this.#clock.after(waitMs, () => {
      this.stop();
      this.#expired();
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#atMs = Number.POSITIVE_INFINITY;
  }
}

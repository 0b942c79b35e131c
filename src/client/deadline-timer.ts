import type { Clock } from "../env/clock.ts";
import { Task } from "../env/tasks/scope.ts";
import { deadlineGraceMs } from "./client-limits.ts";

/**
 * One timer shared by the deadlines of many calls. It fires shortly after the earliest deadline. It is not reset when a
 * call finishes in time, so it may fire when no call is overdue.
 */
export class DeadlineTimer {
  readonly #clock: Clock;
  readonly #timer: Task;
  #atMs = Number.POSITIVE_INFINITY;

  /**
   * The timer calls `expired` when the earliest deadline has passed. That callback must reject the overdue calls. It must
   * then register the next deadline with `watch`, because the timer does not remember later deadlines.
   */
  constructor(clock: Clock, expired: () => void) {
    this.#clock = clock;
    this.#timer = new Task(clock, () => {
      this.stop();
      expired();
    });
  }

  /** Registers a deadline on the monotonic clock. Reschedules the timer if this deadline is the earliest one. */
  watch(deadlineMs: number): void {
    if (deadlineMs >= this.#atMs || deadlineMs === Number.POSITIVE_INFINITY) return;
    this.#atMs = deadlineMs;
    // A request in flight has a second timer, in its connection. That timer gives a better error, which says whether the
    // request was sent. Add `deadlineGraceMs`, so that the connection's timer fires first.
    this.#timer.restart(Math.max(0, deadlineMs - this.#clock.monotonicMs()) + deadlineGraceMs);
  }

  stop(): void {
    this.#timer.cancel();
    this.#atMs = Number.POSITIVE_INFINITY;
  }
}

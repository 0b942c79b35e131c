import type { Clock } from "../../env/clock.ts";
import { shareMs, TimeShare } from "../../env/scheduler.ts";
import { shortStepBytesMax } from "./http-limits.ts";

/**
 * Limits the time spent on HTTP parsing and encoding in each event loop iteration, so that Raft heartbeats and other clients
 * are not delayed. Excess tasks are queued. The queues are bounded, because a connection has at most one waiting task.
 */
export class IterationBudget {
  readonly #short: StepQueue;
  readonly #long: StepQueue;

  constructor(clock: Clock) {
    this.#short = new StepQueue(clock);
    this.#long = new StepQueue(clock);
  }

  /**
   * Runs `step` as soon as an iteration of the event loop has time left. Small and large inputs wait in separate queues, so
   * that a health check does not wait behind large requests.
   */
  run<T>(step: () => T, inputBytes = Number.POSITIVE_INFINITY): Promise<T> {
    return this.#queueFor(inputBytes).run(step);
  }

  /** Whether the caller may run a step itself, now. That needs no promise. */
  mayRun(inputBytes = Number.POSITIVE_INFINITY): boolean {
    return this.#queueFor(inputBytes).mayRun();
  }

  #queueFor(inputBytes: number): StepQueue {
    return inputBytes <= shortStepBytesMax ? this.#short : this.#long;
  }
}

class StepQueue {
  readonly #time: TimeShare;
  readonly #waiting: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#time = new TimeShare(clock, shareMs.http, () => this.#nextIteration());
  }

  /**
   * Runs `step` now if this iteration has time left, and otherwise in a later iteration. Steps run in the order of the
   * calls.
   */
  async run<T>(step: () => T): Promise<T> {
    if (this.mayRun()) return step();
    return new Promise((resolve) => this.#waiting.push(() => resolve(Promise.try(step))));
  }

  mayRun(): boolean {
    return this.#waiting.length === 0 && this.#time.hasTime();
  }

  #nextIteration(): void {
    while (this.#waiting.length > 0 && this.#time.hasTime()) this.#waiting.shift()!();
  }
}

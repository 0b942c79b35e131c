import type { Clock } from "../../env/clock.ts";
import { shortStepBytesMax, turnMsMax } from "../http-limits.ts";

/**
 * Limits the time that HTTP takes in each turn of the event loop, so that heartbeats and native clients do not wait behind
 * it. A connection has at most one waiting step, so the number of connections limits the queue.
 */
export class TurnBudget {
  readonly #short: StepQueue;
  readonly #long: StepQueue;

  constructor(clock: Clock) {
    this.#short = new StepQueue(clock);
    this.#long = new StepQueue(clock);
  }

  /** Runs `step` now or later. Steps with little input have their own time, so that no health check waits behind pages. */
  run<T>(step: () => T, inputBytes = Number.POSITIVE_INFINITY): Promise<T> {
    return (inputBytes <= shortStepBytesMax ? this.#short : this.#long).run(step);
  }
}

class StepQueue {
  readonly #clock: Clock;
  readonly #waiting: (() => void)[] = [];
  /** When the time of this turn is over. Undefined before the first step of the turn. */
  #untilMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs `step` now if this turn has time left, and otherwise in a later turn. Steps run in the order of the calls. */
  async run<T>(step: () => T): Promise<T> {
    if (this.#waiting.length === 0 && this.#hasTime()) return step();
    return new Promise((resolve) => this.#waiting.push(() => resolve(Promise.try(step))));
  }

  #hasTime(): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (this.#untilMs === undefined) {
      this.#untilMs = nowMs + turnMsMax;
      this.#clock.soon(() => this.#nextTurn());
    }
    return nowMs < this.#untilMs;
  }

  #nextTurn(): void {
    this.#untilMs = undefined;
    while (this.#waiting.length > 0 && this.#hasTime()) this.#waiting.shift()!();
  }
}

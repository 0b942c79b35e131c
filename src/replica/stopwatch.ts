import type { Clock } from "../env/clock.ts";

/** A longer pause between two ticks of a job counts only this much, because the process may have been suspended. */
const lapMsMax = 250;

/** Measures the time in which this process has run, so that a job does not blame others for a pause of its own. */
export class Stopwatch {
  readonly #clock: Clock;
  #atMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#atMs = clock.monotonicMs();
  }

  /** Returns the ms since the last call. */
  lap(): number {
    const beforeMs = this.#atMs;
    this.#atMs = this.#clock.monotonicMs();
    return Math.min(this.#atMs - beforeMs, lapMsMax);
  }
}

import type { Clock } from "../env/clock.ts";

/**
 * Detects an unresponsive peer, by counting the consecutive periodic checks that found no sign of life from it.
 *
 * It counts checks instead of measuring time, and ignores a check that is very late. Otherwise a pause of this process
 * would make healthy peers look unresponsive.
 */
export class Silence {
  readonly #clock: Clock;
  readonly #everyMs: number;
  #misses = 0;
  #checkedAtMs: number;

  /** `everyMs` is the time between two checks. */
  constructor(clock: Clock, everyMs: number) {
    this.#clock = clock;
    this.#everyMs = everyMs;
    this.#checkedAtMs = clock.monotonicMs();
  }

  /**
   * Returns how many checks in a row have found the peer silent. Pass true if the peer has shown a sign of life since the
   * last check. A check that runs late does not raise the count, because this process was probably paused.
   */
  check(hasHeard: boolean): number {
    const nowMs = this.#clock.monotonicMs();
    const isLate = nowMs - this.#checkedAtMs > 2 * this.#everyMs;
    this.#checkedAtMs = nowMs;
    if (hasHeard) this.#misses = 0;
    // If this check is late, this process was probably paused and has not read its input yet. Do not blame the peer then.
    else if (!isLate) this.#misses++;
    return this.#misses;
  }

  /** Resets the number of consecutive checks without a sign of life to 0. */
  reset(): void {
    this.#misses = 0;
    this.#checkedAtMs = this.#clock.monotonicMs();
  }
}

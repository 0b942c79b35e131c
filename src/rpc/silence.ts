import type { Clock } from "../env/clock.ts";

/**
 * Detects an unresponsive peer. The peer is checked periodically, and this class counts how many checks in a row found no
 * sign of life.
 *
 * It counts checks instead of measuring time, and ignores a check that runs very late. Otherwise a pause of this process
 * would make healthy peers look unresponsive.
 */
export class SilenceDetector {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #everyMs: number;
  #misses = 0;
  #checkedAtMs: number;

  /** `everyMs` is the time between two checks. */
  constructor(clock: Pick<Clock, "monotonicMs">, everyMs: number) {
    this.#clock = clock;
    this.#everyMs = everyMs;
    this.#checkedAtMs = clock.monotonicMs();
  }

  /**
   * Call this periodically. Pass true if the peer has shown a sign of life since the last call. Returns the number of
   * consecutive calls without a sign of life. A call that comes very late is not counted, because then this process was
   * probably paused, not the peer.
   */
  check(hasHeard: boolean): number {
    const nowMs = this.#clock.monotonicMs();
    const isLate = nowMs - this.#checkedAtMs > 2 * this.#everyMs;
    this.#checkedAtMs = nowMs;
    if (hasHeard) this.#misses = 0;
    // If this check is late, this process was probably paused, and the peer's data may be waiting unread. So do not count a
    // late check as a miss.
    else if (!isLate) this.#misses++;
    return this.#misses;
  }

  /** Resets the number of consecutive checks without a sign of life to 0. */
  reset(): void {
    this.#misses = 0;
    this.#checkedAtMs = this.#clock.monotonicMs();
  }
}

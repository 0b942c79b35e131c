/** Returns the pause that follows `count` earlier ones: `minMs`, doubled for each of them, and at most `maxMs`. */
export function backoffMs(minMs: number, maxMs: number, count: number): number {
  return Math.min(maxMs, minMs * 2 ** count);
}

/** The pauses between the attempts of work that fails. */
export class Backoff {
  /** When the last `pause` ends, on the monotonic clock. */
  untilMs = Number.NEGATIVE_INFINITY;
  readonly #minMs: number;
  readonly #maxMs: number;
  #lastMs = 0;

  constructor(minMs: number, maxMs: number) {
    this.#minMs = minMs;
    this.#maxMs = maxMs;
  }

  /** Returns the next pause. `maxMs` is for a failure with a limit of its own. */
  next(maxMs = this.#maxMs): number {
    this.#lastMs = Math.min(maxMs, 2 * this.#lastMs || this.#minMs);
    return this.#lastMs;
  }

  pause(nowMs: number): void {
    this.untilMs = nowMs + this.next();
  }

  reset(): void {
    this.#lastMs = 0;
    this.untilMs = Number.NEGATIVE_INFINITY;
  }
}

import type { Clock } from "../env/clock.ts";
import { rateLimitedLinesMax, rateLimitedLinesMs } from "./wire-limits.ts";

/**
 * Logs events that anybody on the network can cause, at a limited rate so that the log cannot fill the disk. In each window
 * of `rateLimitedLinesMs` it writes at most one line per reason, and `rateLimitedLinesMax` lines in total.
 */
export class RateLimitedLog {
  readonly #clock: Clock;
  readonly #log: (line: string) => void;
  #sinceMs = Number.NEGATIVE_INFINITY;
  #count = 0;
  readonly #reasons = new Set<string>();

  constructor(clock: Clock, log: (line: string) => void) {
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Logs `line`, unless the current time window already has a line with this `reason`, or has `rateLimitedLinesMax`
   * lines.
   */
  tell(line: string, reason = line): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sinceMs >= rateLimitedLinesMs) {
      this.#sinceMs = nowMs;
      this.#count = 0;
      this.#reasons.clear();
    }
    if (this.#reasons.has(reason) || this.#count >= rateLimitedLinesMax) return;
    this.#reasons.add(reason);
    this.#count++;
    if (this.#count < rateLimitedLinesMax) this.#log(line);
    else this.#log(`${line}; more lines like this are left out for up to ${rateLimitedLinesMs} ms`);
  }
}

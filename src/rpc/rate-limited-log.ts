import type { Clock } from "../env/clock.ts";
import { rateLimitedLinesMax, rateLimitedLinesMs } from "./wire-limits.ts";

/**
 * Logs events that anybody on the network can cause, at a limited rate so that the log cannot fill the disk. In each window
 * of `rateLimitedLinesMs` it writes at most one line per reason, and `rateLimitedLinesMax` lines in total. After the window
 * it writes each reason's last left-out line, with the number of the others.
 */
export class RateLimitedLog {
  readonly #clock: Clock;
  readonly #log: (line: string) => void;
  #sinceMs = Number.NEGATIVE_INFINITY;
  readonly #reasons = new Set<string>();
  /** By reason. The reasons beyond `rateLimitedLinesMax` share the empty key. */
  readonly #leftOut = new Map<string, { readonly line: string; readonly more: number }>();

  constructor(clock: Clock, log: (line: string) => void) {
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Logs `line`, unless the current time window already has a line with this `reason`, or has `rateLimitedLinesMax`
   * lines.
   */
  tell(line: string, reason = line): void {
    this.check();
    if (this.#reasons.has(reason)) return this.leaveOut(line, reason);
    if (this.#reasons.size >= rateLimitedLinesMax) return this.leaveOut(line, "");
    if (this.#reasons.size === 0) this.#sinceMs = this.#clock.monotonicMs();
    this.#reasons.add(reason);
    if (this.#reasons.size < rateLimitedLinesMax) this.#log(line);
    else this.#log(`${line}; more lines like this are left out for up to ${rateLimitedLinesMs} ms`);
  }

  /** Only counts a line. The caller must use few different reasons. */
  leaveOut(line: string, reason: string): void {
    this.#leftOut.set(reason, { line, more: (this.#leftOut.get(reason)?.more ?? -1) + 1 });
  }

  /** Ends the window if its time is over. Without calls of `check`, the numbers wait for the next `tell`. */
  check(): void {
    if (this.#clock.monotonicMs() - this.#sinceMs < rateLimitedLinesMs) return;
    for (const { line, more } of this.#leftOut.values())
      this.#log(more > 0 ? `${line} (and ${more} more)` : line);
    this.#leftOut.clear();
    this.#reasons.clear();
  }
}

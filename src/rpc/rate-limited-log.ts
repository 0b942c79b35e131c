import type { Clock } from "../env/clock.ts";
import { rateLimitedLinesMax, rateLimitedLinesMs } from "./wire-limits.ts";

/**
 * A log for events that anybody on the network can cause. It limits the rate, so that an attacker cannot fill the disk.
 *
 * Within `rateLimitedLinesMs`, it logs at most `rateLimitedLinesMax` lines, each with a different `reason`. Afterwards it
 * summarizes the suppressed lines as "<last line> (and N more)".
 */
export class RateLimitedLog {
  readonly #clock: Clock;
  readonly #log: (line: string) => void;
  #sinceMs = Number.NEGATIVE_INFINITY;
  readonly #reasons = new Set<string>();
  /**
   * The lines that were not logged, by reason. `line` is the latest one, and `more` counts the others. Once the log has
   * reached `rateLimitedLinesMax`, lines with a new reason are all counted under "".
   */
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

  /** Counts `line` instead of logging it. `check` later logs a summary. Use few distinct reasons: each one takes memory. */
  leaveOut(line: string, reason: string): void {
    this.#leftOut.set(reason, { line, more: (this.#leftOut.get(reason)?.more ?? -1) + 1 });
  }

  /**
   * If the time window is over, logs a summary of the suppressed lines and resets the rate limit. Call it periodically;
   * otherwise the summary appears only at the next `tell`.
   */
  check(): void {
    if (this.#clock.monotonicMs() - this.#sinceMs < rateLimitedLinesMs) return;
    for (const { line, more } of this.#leftOut.values())
      this.#log(more > 0 ? `${line} (and ${more} more)` : line);
    this.#leftOut.clear();
    this.#reasons.clear();
  }
}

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
   * The suppressed lines, kept for a later summary. The key is the `reason` given to `tell`. `line` is the latest suppressed
   * line with that reason, and `more` counts the earlier ones. A period allows at most `rateLimitedLinesMax` different
   * reasons. Lines with any further reason are counted together under the key "".
   */
  readonly #leftOut = new Map<string, { readonly line: string; readonly more: number }>();

  constructor(clock: Clock, log: (line: string) => void) {
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Logs `line` if the limits allow it. Each period of `rateLimitedLinesMs` allows one line per `reason`, and
   * `rateLimitedLinesMax` lines in total.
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

  /**
   * Suppresses `line` for now. Later, `check` logs one line for each `reason`: the last suppressed line, followed by "(and N
   * more)" if there were others. Each distinct `reason` takes memory until then, so use only a few.
   */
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

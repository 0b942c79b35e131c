import { backoffMs } from "../../env/tasks/backoff.ts";
import {
  delayMsMax,
  delayMsMin,
  failureMemoryMs,
  failurePairsMax,
  freeFailures,
  wrongPasswordsMax,
} from "./access-limits.ts";

interface Failures {
  readonly count: number;
  readonly atMs: number;
  readonly digests: readonly string[];
}

/**
 * Throttles password guessing. Counts the failed logins of each (user, IP address) pair, and computes how long the pair must
 * wait before its next attempt. Times are monotonic ms.
 */
export class LoginDelays {
  /** For each pair of user and IP address: how many logins have failed, and when the last one did. Oldest `atMs` first. */
  readonly #failures = new Map<string, Failures>();

  /** Whether the password with this digest is one of the last that were wrong for the pair. */
  isKnownWrong(pair: string, digest: string): boolean {
    return this.#failures.get(pair)?.digests.includes(digest) === true;
  }

  /** Returns how many ms this (user, IP address) pair must wait before its next login attempt; 0 or less for no wait. */
  waitMs(pair: string, nowMs: number): number {
    const { count = 0, atMs = 0 } = this.#failures.get(pair) ?? {};
    if (count <= freeFailures) return 0;
    return atMs + backoffMs(delayMsMin, delayMsMax, count - freeFailures - 1) - nowMs;
  }

  /** Counts a failure. `digest` is that of the wrong password, or undefined if the check itself has failed. */
  failed(pair: string, nowMs: number, digest: string | undefined): void {
    const { count = 0, atMs = nowMs, digests = [] } = this.#failures.get(pair) ?? {};
    this.#failures.delete(pair);
    this.#failures.set(pair, {
      count: nowMs - atMs > failureMemoryMs ? 1 : count + 1,
      atMs: nowMs,
      digests: digests.concat(digest ?? []).slice(-wrongPasswordsMax),
    });
    if (this.#failures.size > failurePairsMax) this.#failures.delete(this.#failures.keys().next().value!);
  }

  /** Ends the delays. The wrong passwords stay known, because other programs at the address may go on sending them. */
  succeeded(pair: string): void {
    const failures = this.#failures.get(pair);
    if (failures !== undefined && failures.count > 0) this.#failures.set(pair, { ...failures, count: 0 });
  }
}

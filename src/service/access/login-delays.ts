import { delayMsMax, delayMsMin, failureMemoryMs, failurePairsMax, freeFailures } from "./access-limits.ts";

/**
 * Throttles password guessing. Counts the failed logins of each (user, IP address) pair, and computes how long the pair must
 * wait before its next attempt. Times are monotonic ms.
 */
export class LoginDelays {
  /** For each pair of user and IP address: how many logins have failed, and when the last one did. Oldest `atMs` first. */
  readonly #failures = new Map<string, { readonly count: number; readonly atMs: number }>();

  /** Returns how many ms this (user, IP address) pair must wait before its next login attempt; 0 or less for no wait. */
  waitMs(pair: string, nowMs: number): number {
    const { count = 0, atMs = 0 } = this.#failures.get(pair) ?? {};
    if (count <= freeFailures) return 0;
    return atMs + Math.min(delayMsMin * 2 ** (count - freeFailures - 1), delayMsMax) - nowMs;
  }

  failed(pair: string, nowMs: number): void {
    const { count = 0, atMs = nowMs } = this.#failures.get(pair) ?? {};
    this.#failures.delete(pair);
    this.#failures.set(pair, { count: nowMs - atMs > failureMemoryMs ? 1 : count + 1, atMs: nowMs });
    if (this.#failures.size > failurePairsMax) this.#failures.delete(this.#failures.keys().next().value!);
  }

  succeeded(pair: string): void {
    this.#failures.delete(pair);
  }
}

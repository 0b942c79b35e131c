import { delayMsMax, delayMsMin, failureMemoryMs, failurePairsMax, freeFailures } from "./access-limits.ts";

/** Counts the wrong passwords of pairs of user and address, and says how long a pair must wait. Times are monotonic ms. */
export class LoginDelays {
  /** Sorted by the time of the last wrong password. */
  readonly #failures = new Map<string, { readonly count: number; readonly atMs: number }>();

  /** Returns the time until the next password of this pair is checked; 0 or less if it is checked now. */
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

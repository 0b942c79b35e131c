import { ConnectionError, errorCode } from "./frames.ts";

/** A token bucket for a kind of frame that costs the server work, and carries no request. */
export class FloodBudget {
  readonly #what: string;
  readonly #burst: number;
  readonly #perMs: number;
  #left: number;
  #atMs = 0;

  constructor(what: string, burst: number, perSecond: number) {
    this.#what = what;
    this.#burst = this.#left = burst;
    this.#perMs = perSecond / 1000;
  }

  /** Throws a ConnectionError when the budget is used up. */
  spend(nowMs: number): void {
    this.#left = Math.min(this.#burst, this.#left + (nowMs - this.#atMs) * this.#perMs) - 1;
    this.#atMs = nowMs;
    if (this.#left < 0)
      throw new ConnectionError(errorCode.enhanceYourCalm, `the client sends too many ${this.#what}`);
  }

  earn(count: number): void {
    this.#left += count;
  }
}

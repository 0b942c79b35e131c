import type { Clock } from "../../env/clock.ts";

/** Yield to the event loop after this many keys were read or written, which takes a few ms. */
const keysPerIteration = 1000;

/**
 * Yields to the event loop now and then. Most store calls finish synchronously, and awaiting them runs only microtasks. A
 * loop of such calls would otherwise starve timers and sockets.
 */
export class Turns {
  readonly #clock: Clock;
  #keys = 0;
  #turn: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Lets a long series of operations yield to the event loop. Call this after each operation, with the number of keys that
   * it touched. Usually returns `result` directly. After every `keysPerIteration` keys, returns a promise instead, which
   * resolves with `result` after an iteration of the event loop.
   */
  after<Result>(keys: number, result: Result): Result | Promise<Result> {
    this.#keys += Math.max(1, keys);
    return this.#keys < keysPerIteration ? result : this.#afterIteration(result);
  }

  async #afterIteration<Result>(result: Result): Promise<Result> {
    this.#turn ??= new Promise((resolve) =>
      this.#clock.soon(() => {
        this.#keys = 0;
        this.#turn = undefined;
        resolve();
      }),
    );
    await this.#turn;
    return result;
  }
}

import type { Clock } from "../env/clock.ts";

/** Number of keys that are read or written between two turns of the event loop. They take a few ms. */
const keysPerTurn = 1000;

/**
 * Gives the event loop a turn now and then. Most calls of the store are done at once, and to await them lets no timer and
 * no socket run. So a loop of such calls would stop the rest of the program.
 */
export class Turns {
  readonly #clock: Clock;
  #keys = 0;
  #turn: Promise<void> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts the keys of a call. Returns its result, or a promise of the result if it is time for a turn. */
  after<Result>(keys: number, result: Result): Result | Promise<Result> {
    this.#keys += Math.max(1, keys);
    return this.#keys < keysPerTurn ? result : this.#afterTurn(result);
  }

  async #afterTurn<Result>(result: Result): Promise<Result> {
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

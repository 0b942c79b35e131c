import { assert } from "../lib/assert.ts";
import type { Chance } from "./types.ts";

/**
 * When a follower learns that the leader's process has exited, it starts an election within this many ticks. The delay is
 * random, to avoid split votes.
 */
const leaderGoneTicksMax = 4;

/**
 * The election timer, in ticks. Each reset draws a new random timeout, so that nodes rarely campaign at the same moment
 * (paper 5.2).
 */
export class ElectionTimer {
  /** Ticks since the last reset. */
  elapsed = 0;
  readonly #chance: Chance;
  readonly #min: number;
  readonly #max: number;
  #timeout = 0;

  constructor(chance: Chance, min: number, max: number) {
    assert(min <= max, "the election timeout is a range");
    this.#chance = chance;
    this.#min = min;
    this.#max = max;
    this.reset();
  }

  get hasRunOut(): boolean {
    return this.elapsed >= this.#timeout;
  }

  reset(): void {
    this.elapsed = 0;
    this.#timeout = this.#chance.int(this.#min, this.#max);
  }

  /** Shortens the timeout to a few ticks from now. Called when the leader's process has exited. */
  shorten(): void {
    this.#timeout = Math.min(this.#timeout, this.elapsed + this.#chance.int(1, leaderGoneTicksMax));
  }
}

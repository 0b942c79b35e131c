import { assert } from "../lib/assert.ts";
import type { Randomness } from "./types.ts";

/**
 * When a follower learns that the leader's process has exited, it starts an election within this many ticks. The delay is
 * random, to avoid split votes.
 */
const leaderGoneTicksMax = 4;

/**
 * An election needs three durable writes in a row: the candidate's vote, the voter's vote, and the candidate's note of the
 * voter's term. Each may have to wait for a write that is in flight.
 */
const electionWrites = 6;

/**
 * The election timer, in ticks. Each reset draws a new random timeout, so that nodes rarely campaign at the same moment
 * (paper 5.2). While an election is under way, the timeout is long enough for its durable writes.
 */
export class ElectionTimer {
  /** Ticks since the last reset. */
  elapsed = 0;
  readonly #chance: Randomness;
  readonly #min: number;
  readonly #max: number;
  readonly #writeTicks: () => number;
  #timeout = 0;
  /** This node's part in an election since the last reset: it has voted, or only expects another node to campaign. */
  #part: "none" | "witness" | "voter" = "none";

  /** `writeTicks` returns the time of one durable write. */
  constructor(chance: Randomness, min: number, max: number, writeTicks: () => number) {
    assert(min <= max, "the election timeout is a range");
    this.#chance = chance;
    this.#min = min;
    this.#max = max;
    this.#writeTicks = writeTicks;
    this.reset();
  }

  get hasRunOut(): boolean {
    return this.elapsed >= this.#timeout + this.#extraTicks;
  }

  /** Whether this node has voted, or expects another node to campaign. */
  get knowsCandidate(): boolean {
    return this.#part !== "none";
  }

  /** Whether this node has voted since the last reset. */
  get hasVoted(): boolean {
    return this.#part === "voter";
  }

  /** Whether this node has voted in an election that slow disks may still hold up. */
  get awaitsResult(): boolean {
    return this.#part === "voter" && this.elapsed < this.#extraTicks;
  }

  get #extraTicks(): number {
    return this.#part === "none" ? 0 : Math.max(0, electionWrites * this.#writeTicks() - this.#min);
  }

  reset(): void {
    this.elapsed = 0;
    this.#timeout = this.#chance.int(this.#min, this.#max);
    this.#part = "none";
  }

  /** Resets the timer when this node has voted, for itself or for another node. */
  voted(): void {
    this.reset();
    this.#part = "voter";
  }

  /** Call when another node is probably a candidate. Its requests for votes leave only after a write. */
  expectCandidate(): void {
    if (this.#part === "none") this.#part = "witness";
  }

  /** Shortens the timeout to a few ticks from now. */
  shorten(): void {
    this.#timeout = Math.min(this.#timeout, this.elapsed + this.#chance.int(1, leaderGoneTicksMax));
  }
}

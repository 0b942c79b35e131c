import { assert } from "../lib/assert.ts";
import type { Index, ReadIndexState } from "./types.ts";

/** The number in a heartbeat that belongs to no round: the first ones of a term, and those that announce a commit. */
export const noRound = 0;

/**
 * Confirms linearizable reads with the ReadIndex method (thesis 6.4).
 *
 * The leader sends numbered rounds of heartbeats, and each reply echoes the number. Once a quorum has echoed a round's
 * number or a higher one, all reads that arrived before the round began are confirmed. Reads that arrive during a round wait
 * for the next round. Numbers are not reused within a term, so a late reply cannot confirm a newer read.
 */
export class ReadRounds {
  #waiting: number[] = [];
  #round: { readonly contexts: readonly number[]; readonly index: Index } | undefined;
  #counter = noRound;
  #confirmed: ReadIndexState[] = [];

  /** The number of the latest heartbeat round. Heartbeats carry this number, and followers echo it to confirm reads. */
  get context(): number {
    return this.#counter;
  }

  get isUnderWay(): boolean {
    return this.#round !== undefined;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  get isEmpty(): boolean {
    return !this.isUnderWay && !this.hasWaiting && this.#confirmed.length === 0;
  }

  add(context: number): void {
    this.#waiting.push(context);
  }

  /** Begins a round without reads, unless reads wait for the present one. Its number tells the host how old a reply is. */
  beginEmpty(): void {
    if (this.#round === undefined) this.#counter++;
  }

  /** Moves all waiting reads into a new heartbeat round. `commit` becomes their read index. */
  begin(commit: Index): void {
    assert(this.#round === undefined, "one read round at a time");
    this.#counter++;
    this.#round = { contexts: this.#waiting, index: commit };
    this.#waiting = [];
  }

  /** Call when a quorum has replied to the current round's heartbeats. `take` then returns the round's reads. */
  confirm(): void {
    assert(this.#round !== undefined, "a round is confirmed while it is under way");
    for (const context of this.#round.contexts) this.#confirmed.push({ context, index: this.#round.index });
    this.#round = undefined;
  }

  take(): readonly ReadIndexState[] {
    if (this.#confirmed.length === 0) return none;
    const taken = this.#confirmed;
    this.#confirmed = [];
    return taken;
  }
}

const none: readonly ReadIndexState[] = [];

import { assert } from "../lib/assert.ts";
import type { Index, ReadState } from "./types.ts";

/**
 * Confirms linearizable reads with the ReadIndex method (thesis 6.4).
 *
 * In a read round the leader sends one heartbeat to every member. Each round has a new number. When a quorum has
 * answered with this number or a later one, the round confirms all reads that were waiting when it began. Only one
 * round is under way at a time, so the reads that arrive meanwhile share the next round. A number is never used twice
 * in a term, so a late answer cannot confirm a newer read.
 */
export class ReadRounds {
  #waiting: number[] = [];
  #round: { readonly contexts: readonly number[]; readonly index: Index } | undefined;
  #counter = 0;
  #confirmed: ReadState[] = [];

  /** The number of the latest round of heartbeats that confirms reads. Heartbeats carry it, and replies echo it. */
  get context(): number {
    return this.#counter;
  }

  get isUnderWay(): boolean {
    return this.#round !== undefined;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  add(context: number): void {
    this.#waiting.push(context);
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

  take(): readonly ReadState[] {
    if (this.#confirmed.length === 0) return none;
    const taken = this.#confirmed;
    this.#confirmed = [];
    return taken;
  }
}

const none: readonly ReadState[] = [];

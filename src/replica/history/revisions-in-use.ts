import type { Clock } from "../../env/clock.ts";

/**
 * A revision counts as in use for `useMs` ms after a client has read it. `RevisionsInUse` splits that time into this many
 * equal periods, and remembers only the lowest revision that was read in each period.
 */
const parts = 8;

/**
 * Tracks the oldest revision that clients have recently read on this node, so that the leader postpones compacting it. A
 * client that reads a long range page by page needs the same revision for every page.
 */
export class RevisionsInUse {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #partMs: number;
  /**
   * A ring buffer with one slot for each recent period of `#partMs` ms. The slot holds the lowest revision that clients read
   * in that period, or Infinity if they read nothing.
   */
  readonly #lowest = new Float64Array(parts).fill(Number.POSITIVE_INFINITY);
  #part = 0;

  /** After a client reads at a revision, that revision counts as in use for about `useMs` ms. This delays its compaction. */
  constructor(clock: Pick<Clock, "monotonicMs">, useMs: number) {
    this.#clock = clock;
    this.#partMs = useMs / parts;
  }

  /** Records that a client is using `revision`, for example because it has just read a page of a range at that revision. */
  note(revision: number): void {
    this.#advance();
    const at = this.#part % parts;
    if (revision < this.#lowest[at]!) this.#lowest[at] = revision;
  }

  /** The oldest revision in use. Infinity when there is none. */
  get oldest(): number {
    this.#advance();
    return Math.min(...this.#lowest);
  }

  #advance(): void {
    const part = Math.floor(this.#clock.monotonicMs() / this.#partMs);
    for (let next = Math.max(this.#part + 1, part - parts + 1); next <= part; next++)
      this.#lowest[next % parts] = Number.POSITIVE_INFINITY;
    this.#part = part;
  }
}

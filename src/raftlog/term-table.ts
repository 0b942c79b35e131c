import { assert } from "../lib/assert.ts";
import type { Index, Term } from "../raft/types.ts";

/**
 * Stores the term of each entry. The table contains only the places where the term changes, so it grows with the number
 * of elections and not with the length of the log.
 */
export class TermTable {
  /** The log indexes at which a new term begins, ascending. Term `#terms[i]` begins at `#starts[i]`. */
  readonly #starts: Index[];
  readonly #terms: Term[];

  /**
   * Creates the table for an empty log that starts at `firstIndex`. `previousTerm` is the term of the entry just before
   * `firstIndex`. The table remembers this term, although that entry is not in the log.
   */
  constructor(firstIndex: Index, previousTerm: Term) {
    this.#starts = [firstIndex - 1];
    this.#terms = [previousTerm];
  }

  /** The number of distinct terms in the table, including the term of the entry just before the log's first entry. */
  get size(): number {
    return this.#starts.length;
  }

  /** Records the term of a newly appended log entry. */
  append(index: Index, term: Term): void {
    if (this.#terms[this.#terms.length - 1] === term) return;
    this.#starts.push(index);
    this.#terms.push(term);
  }

  /** Forgets the entry `from` and all later ones. */
  truncate(from: Index): void {
    assert(from > this.#starts[0]!, "the entry before the log's start is never replaced");
    while (this.#starts[this.#starts.length - 1]! >= from) {
      this.#starts.pop();
      this.#terms.pop();
    }
  }

  /** Forgets the terms of the entries before `firstIndex`, except the term of the entry at `firstIndex - 1`. */
  forgetBefore(firstIndex: Index): void {
    const previousTerm = this.term(firstIndex - 1);
    const following = this.#starts.findIndex((start) => start >= firstIndex);
    const forgotten = following < 0 ? this.#starts.length : following;
    this.#starts.splice(0, forgotten, firstIndex - 1);
    this.#terms.splice(0, forgotten, previousTerm);
  }

  /** Returns the term of an entry. `index` must be in the log, or be the index just before its first entry. */
  term(index: Index): Term {
    let low = 0;
    let high = this.#starts.length - 1;
    // Fast path: most lookups are for entries of the latest term.
    if (this.#starts[high]! <= index) return this.#terms[high]!;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#starts[middle]! <= index) low = middle;
      else high = middle - 1;
    }
    return this.#terms[low]!;
  }
}

import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { shown } from "../arguments/given-options.ts";
import { KVError, withKey } from "../kv-error.ts";
import type { ReadSet } from "./read-set.ts";

/** More time is no remedy for a call that has lost this many attempts. */
const hopelessRepeats = 10;

interface Loss {
  readonly reads: ReadSet;
  readonly onlyExpiry: boolean;
  /** What the next attempt has read. */
  next?: ReadSet;
}

/**
 * Explains why a call of `transact` has run out of time. The servers do not say which condition was false, so this compares
 * the reads of a lost attempt with those of the next one, which needs no request.
 */
export class ConflictReport {
  #last: Loss | undefined;
  /** The attempt after the last loss may be cut short before it reads the key, so the loss before it is kept, too. */
  #previous: Loss | undefined;
  #compactions = 0;

  compacted(): void {
    this.#compactions++;
  }

  began(reads: ReadSet): void {
    if (this.#last !== undefined) this.#last.next = reads;
  }

  /** `onlyExpiry` says that the attempt has checked only whether its keys have expired. */
  lost(reads: ReadSet, onlyExpiry: boolean): void {
    this.#previous = this.#last;
    this.#last = { reads, onlyExpiry };
  }

  /** Returns the error with the number of repeated attempts, the key, and a remedy. */
  explain({ outcome, code, message: late }: KVError, allRepeats: number): KVError {
    const repeats = allRepeats - this.#compactions;
    const message =
      this.#compactions === 0
        ? late
        : `${late}. A compaction or a purge has discarded the revision of ${attemptsText(this.#compactions)}`;
    if (repeats === 0)
      return new KVError(outcome, code, `${message}; shorten the function, or raise timeoutMs`);
    const key = changedKeyOf(this.#last) ?? changedKeyOf(this.#previous);
    const first = this.#last?.reads.firstKey;
    const where =
      key !== undefined
        ? ` at the key ${shown(fromUtf8(key))}`
        : first !== undefined
          ? ` at ${shown(fromUtf8(first))} or another key that the function has read`
          : "";
    const remedy =
      repeats < hopelessRepeats
        ? "read fewer keys, shorten the function, or raise timeoutMs"
        : "read fewer keys, shorten the function, or use increment for a counter";
    const text =
      `${message}. Before that, ${attemptsText(repeats)} had conflicts with other writes${where}. If the function ` +
      `itself writes that key, use tx.put and not client.put. Otherwise, if the servers are healthy, ${remedy}`;
    return withKey(new KVError(outcome, code, text), key);
  }
}

function attemptsText(count: number): string {
  return count === 1 ? "1 attempt" : `${count} attempts`;
}

function changedKeyOf(loss: Loss | undefined): Bytes | undefined {
  return loss?.next && loss.reads.keyChangedIn(loss.next, loss.onlyExpiry);
}

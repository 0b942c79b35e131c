import type { SessionStamp } from "../kv/command-head.ts";
import { assert } from "../lib/assert.ts";
import type { EntryId } from "../raft/types.ts";

/** One request that waits until a log entry is applied. `Reply` is the object that sends the answer to the client. */
export interface Waiter<Reply> extends EntryId {
  /** Sends the answer. Cleared when the request times out; the waiter may stay so that a retry can find its log entry. */
  reply: Reply | undefined;
  readonly deadlineMs: number;
  /** The user who has sent the command. Only a retry of the same user may get its result. */
  readonly principal: number;
  readonly session: SessionStamp | undefined;
  /** The next waiter for the same entry. There is one if the client has sent the same command again. */
  next: Waiter<Reply> | undefined;
}

/**
 * The requests that wait for log entries. A waiter has the index **and** the term of its entry. If another leader has put a
 * different entry at the same index, the request must not get the result of that entry.
 *
 * The requests that wait for the same entry form a linked list. The list stays until the entry is applied, even if all its
 * requests have timed out. A retry can therefore join the list, instead of appending the command a second time.
 */
export class Waiters<Reply> {
  readonly #byIndex = new Map<number, Waiter<Reply>>();
  /** The first waiter of each pending command, by session name and sequence number. `join` uses it to recognize retries. */
  readonly #bySession = new Map<string, Map<number, Waiter<Reply>>>();
  #count = 0;

  /** The number of requests that wait for an answer. */
  get count(): number {
    return this.#count;
  }

  add(
    index: number,
    term: number,
    session: SessionStamp | undefined,
    reply: Reply,
    deadlineMs: number,
    principal = 0,
  ): void {
    assert(!this.#byIndex.has(index), "a leader proposes one entry at an index");
    const waiter: Waiter<Reply> = { index, term, session, reply, deadlineMs, principal, next: undefined };
    this.#byIndex.set(index, waiter);
    this.#count++;
    if (session === undefined) return;
    const others = this.#bySession.get(session.name);
    if (others === undefined) this.#bySession.set(session.name, new Map([[session.sequence, waiter]]));
    else if (!others.has(session.sequence)) others.set(session.sequence, waiter);
  }

  /** Attaches a retry to the log entry that was proposed for the original command. Returns false if none is pending. */
  join(session: SessionStamp, reply: Reply, deadlineMs: number, principal = 0): boolean {
    const original = this.#bySession.get(session.name)?.get(session.sequence);
    if (original?.session?.bornMs !== session.bornMs || original.principal !== principal) return false;
    const { index, term, next } = original;
    original.next = { index, term, session, reply, deadlineMs, principal, next };
    this.#count++;
    return true;
  }

  /**
   * Removes and returns the linked list of waiters for the log index `index`. The caller must compare their `term` with the
   * applied entry's, because a new leader may have replaced the entry.
   */
  take(index: number): Waiter<Reply> | undefined {
    const waiter = this.#byIndex.get(index);
    if (waiter === undefined) return undefined;
    this.#byIndex.delete(index);
    this.#forget(waiter);
    for (let each: Waiter<Reply> | undefined = waiter; each !== undefined; each = each.next)
      if (each.reply !== undefined) this.#count--;
    return waiter;
  }

  /** Removes all waiters. Returns one linked list for each log entry, in log order. */
  takeAll(): Waiter<Reply>[] {
    const all = [...this.#byIndex.values()];
    this.#byIndex.clear();
    this.#bySession.clear();
    this.#count = 0;
    return all;
  }

  /**
   * Returns the `reply` objects of the waiters whose deadline has passed, and removes these waiters. Only the first waiter
   * for each entry stays, without its `reply`, so that `join` still finds the entry.
   */
  takeExpired(nowMs: number): Reply[] {
    const expired: Reply[] = [];
    for (const first of this.#byIndex.values()) {
      let last = first;
      for (let each: Waiter<Reply> | undefined = first; each !== undefined; each = each.next) {
        if (each.deadlineMs > nowMs) last = each;
        else {
          if (each.reply !== undefined) expired.push(each.reply);
          each.reply = undefined;
          if (each !== first) last.next = each.next;
        }
      }
    }
    this.#count -= expired.length;
    return expired;
  }

  #forget(waiter: Waiter<Reply>): void {
    if (waiter.session === undefined) return;
    const { name, sequence } = waiter.session;
    const others = this.#bySession.get(name);
    if (others?.get(sequence) !== waiter) return;
    others.delete(sequence);
    if (others.size === 0) this.#bySession.delete(name);
  }
}

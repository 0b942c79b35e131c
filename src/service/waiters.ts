import type { SessionStamp } from "../kv/command-head.ts";
import { assert } from "../lib/assert.ts";
import { Queue } from "../lib/queue.ts";
import type { EntryId } from "../raft/types.ts";

/** One request that waits until a log entry is applied. `Reply` is the object that sends the answer to the client. */
export interface Waiter<Reply> extends EntryId {
  /** Sends the answer. Cleared when the request times out; the waiter may stay so that a retry can find its log entry. */
  reply: Reply | undefined;
  readonly deadlineMs: number;
  /** The id of the user who sent the command. A retry gets the command's result only if it comes from the same user. */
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
  /** For each pending log entry, the first request that waits for it. Sorted by log index, the order of applying. */
  readonly #byIndex = new Queue<Waiter<Reply>>();
  /**
   * Maps a session name to the first waiter of each of its pending commands, sorted by sequence number. `join` uses the map
   * to recognize retries. An empty list is kept for the session's next command, until `takeExpired` removes it.
   */
  readonly #bySession = new Map<string, Waiter<Reply>[]>();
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
    assert(index > (this.#byIndex.last?.index ?? 0), "a leader proposes one entry at an index");
    const waiter: Waiter<Reply> = { index, term, session, reply, deadlineMs, principal, next: undefined };
    this.#byIndex.push(waiter);
    this.#count++;
    if (session === undefined) return;
    const others = this.#bySession.get(session.name);
    if (others === undefined) this.#bySession.set(session.name, [waiter]);
    else {
      const at = positionOf(others, session.sequence);
      if (at === others.length) others.push(waiter);
      else if (others[at]!.session!.sequence !== session.sequence) others.splice(at, 0, waiter);
    }
  }

  /** Attaches a retry to the log entry that was proposed for the original command. Returns false if none is pending. */
  join(session: SessionStamp, reply: Reply, deadlineMs: number, principal = 0): boolean {
    const others = this.#bySession.get(session.name);
    if (others === undefined || others.length === 0) return false;
    const original = others[positionOf(others, session.sequence)];
    if (original?.session?.bornMs !== session.bornMs || original.principal !== principal) return false;
    if (original.session.sequence !== session.sequence) return false;
    const { index, term, next } = original;
    original.next = { index, term, session, reply, deadlineMs, principal, next };
    this.#count++;
    return true;
  }

  /**
   * Removes and returns the linked list of waiters for the log index `index`. The caller must compare their `term` with the
   * applied entry's, because a new leader may have replaced the entry. Requires calls in log order.
   */
  take(index: number): Waiter<Reply> | undefined {
    const waiter = this.#byIndex.first;
    if (waiter?.index !== index) return undefined;
    this.#byIndex.shift();
    this.#forget(waiter);
    for (let each: Waiter<Reply> | undefined = waiter; each !== undefined; each = each.next)
      if (each.reply !== undefined) this.#count--;
    return waiter;
  }

  /** Removes all waiters. Returns one linked list for each log entry, in log order. */
  takeAll(): Waiter<Reply>[] {
    const all = [...this.#byIndex];
    this.#byIndex.clear();
    this.#bySession.clear();
    this.#count = 0;
    return all;
  }

  /**
   * Removes the waiters whose deadline has passed, and returns their `reply` objects. Exception: the first waiter of a log
   * entry only loses its `reply` and is not removed, so that `join` still finds the entry.
   */
  takeExpired(nowMs: number): Reply[] {
    const expired: Reply[] = [];
    for (const [name, others] of this.#bySession) if (others.length === 0) this.#bySession.delete(name);
    for (const first of this.#byIndex) {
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
    if (others === undefined) return;
    if (others[0] === waiter) others.shift();
    else {
      const at = positionOf(others, sequence);
      if (others[at] === waiter) others.splice(at, 1);
    }
  }
}

/** Returns the position of the first waiter whose sequence number is at least `sequence`, or the length of the list. */
function positionOf(sorted: readonly Waiter<unknown>[], sequence: number): number {
  let from = 0;
  let to = sorted.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (sorted[middle]!.session!.sequence < sequence) from = middle + 1;
    else to = middle;
  }
  return from;
}

import { assert } from "../lib/assert.ts";
import { Queue } from "../lib/queue.ts";
import type { EntryId } from "../raft/types.ts";
import type { SessionStamp } from "../wire/command-head.ts";

/** One request that waits until a log entry is applied. `Reply` is the object that sends the answer to the client. */
export interface Waiter<Reply> extends EntryId {
  /** Sends the answer. Undefined once the request has timed out. */
  reply: Reply | undefined;
  readonly deadlineMs: number;
  /** The id of the user who sent the command. A retry gets the command's result only if it comes from the same user. */
  readonly principal: number;
  readonly session: SessionStamp | undefined;
  /** The next request that waits for the same log entry. There can be several, because a client may resend a command. */
  next: Waiter<Reply> | undefined;
}

/**
 * The requests that wait for their log entries to be applied. Entries are matched by index **and** term, because another
 * leader may put a different entry at the same index.
 *
 * An entry is tracked until it is applied, even if all its requests have timed out. So a retry can wait for the same entry,
 * instead of appending the command again.
 */
export class Waiters<Reply> {
  /**
   * For each pending log entry, the first request that waits for it. Sorted by log index. Retries of that request are linked
   * to it through `Waiter.next`.
   */
  readonly #byIndex = new Queue<Waiter<Reply>>();
  /**
   * Maps a client session's name to its pending requests, sorted by sequence number. Only the first attempt of each request
   * is listed. When a client retries a command, `join` finds the first attempt here. An array that becomes empty is kept for
   * reuse until `takeExpired` removes it.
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

  /**
   * Makes a retried command wait for the result of its first attempt, which is already in the log. Returns false if no such
   * attempt is waiting to be applied.
   */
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
   * Removes the requests that wait for the log entry at `index`, and returns them as a linked list. Call this in log order.
   * A new leader may have replaced the entry, so the caller must compare each waiter's `term` with the applied entry's term.
   */
  take(index: number): Waiter<Reply> | undefined {
    const waiter = this.#byIndex.first;
    if (waiter?.index !== index) return undefined;
    this.#byIndex.shift();
    this.#forget(waiter);
    for (let each: Waiter<Reply> | undefined = waiter; each !== undefined; each = each.next)
      if (each.reply !== undefined) this.#count--;
    assert(this.#count >= 0, "a request is answered once");
    return waiter;
  }

  /**
   * Removes and returns all waiters, in log order. Each element is the first waiter for one log entry. Further waiters for
   * that entry are linked through `Waiter.next`.
   */
  takeAll(): Waiter<Reply>[] {
    const all = [...this.#byIndex];
    this.#byIndex.clear();
    this.#bySession.clear();
    this.#count = 0;
    return all;
  }

  /**
   * Returns the `reply` object of each request that has timed out, and detaches it from its `Waiter`. The `Waiter` of a
   * client's retry is removed. The `Waiter` of the original request stays, so that a later retry can still find the
   * command's log entry.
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

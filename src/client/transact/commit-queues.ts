import { type Bytes, keyAsMapKey } from "../../lib/bytes.ts";
import { contestedSliceMs, soleSliceMs } from "../client-limits.ts";
import type { TransactAttempt } from "./transact-attempt.ts";

type Use = "read" | "write" | "both";

interface KeyQueue {
  /** The holders come first. */
  readonly entries: { readonly ticket: Ticket; readonly use: Use }[];
  holders: number;
  /** The revision of the last commit that has written the key. */
  revision: number;
  /** From this time on, the next commit is followed by a pause for other clients. */
  yieldAtMs: number;
}

/** One transaction's position in the queues of its keys. */
export interface Ticket {
  readonly uses: ReadonlyMap<string, Use>;
  /** The number of queues in which it is no holder yet. */
  waitsFor: number;
  /** Undefined if the transaction did not have to wait. */
  admitted: { readonly promise: Promise<void>; readonly resolve: () => void } | undefined;
}

/**
 * Orders those transactions of one client that would conflict with each other. Each key has a queue, in which neighbours
 * that only read the key, or only write it, hold it together. A transaction joins all its queues at once, so the queues
 * cannot wait for each other in a circle.
 *
 * The queues only save attempts. The conditions of the commit decide what is applied.
 */
export class CommitQueues {
  readonly #queues = new Map<string, KeyQueue>();

  join(attempt: TransactAttempt, nowMs: number): Ticket {
    const uses = usesOf(attempt);
    const ticket: Ticket = { uses, waitsFor: uses.size, admitted: undefined };
    for (const [name, use] of uses) {
      const queue = this.#queues.get(name) ?? {
        entries: [],
        holders: 0,
        revision: 0,
        yieldAtMs: nowMs + soleSliceMs,
      };
      this.#queues.set(name, queue);
      queue.entries.push({ ticket, use });
      admit(queue);
    }
    if (ticket.waitsFor > 0) ticket.admitted = Promise.withResolvers();
    return ticket;
  }

  /** Whether an earlier holder has written a key that this transaction has read at `revision`. */
  isOutdated({ uses }: Ticket, revision: number): boolean {
    for (const [name, use] of uses)
      if (use !== "write" && this.#queues.get(name)!.revision > revision) return true;
    return false;
  }

  /** Returns a key for which the transaction still waits. For a range, that is its start. */
  awaitedKey(ticket: Ticket): Bytes | undefined {
    for (const name of ticket.uses.keys()) {
      const { entries, holders } = this.#queues.get(name)!;
      if (entries.findIndex((entry) => entry.ticket === ticket) >= holders)
        return Uint8Array.from(name.split(rangeMark)[0]!, (character) => character.charCodeAt(0));
    }
    return undefined;
  }

  /** Tells the later holders what a commit has written. */
  committed({ buffer }: TransactAttempt, revision: number): void {
    for (const name of buffer.names) {
      const queue = this.#queues.get(name);
      if (queue !== undefined) queue.revision = revision;
    }
  }

  /** Notes that another client has changed what the holder has read. */
  lost(ticket: Ticket, nowMs: number): void {
    for (const queue of this.#exclusiveQueues(ticket)) queue.yieldAtMs = nowMs + contestedSliceMs;
  }

  /**
   * Whether the holder should pause before it leaves. While a client sends one commit after the other, a commit is nearly
   * always under way, so whatever other clients read is outdated.
   */
  shouldYield(ticket: Ticket, nowMs: number): boolean {
    const queues = this.#exclusiveQueues(ticket);
    if (!queues.some(({ yieldAtMs }) => yieldAtMs <= nowMs)) return false;
    for (const queue of queues) queue.yieldAtMs = nowMs + soleSliceMs;
    return true;
  }

  leave(ticket: Ticket): void {
    for (const name of ticket.uses.keys()) {
      const queue = this.#queues.get(name)!;
      const at = queue.entries.findIndex((entry) => entry.ticket === ticket);
      queue.entries.splice(at, 1);
      if (at < queue.holders) queue.holders--;
      if (queue.entries.length === 0) this.#queues.delete(name);
      else admit(queue);
    }
  }

  #exclusiveQueues({ uses }: Ticket): KeyQueue[] {
    const queues: KeyQueue[] = [];
    for (const [name, use] of uses) if (use === "both") queues.push(this.#queues.get(name)!);
    return queues;
  }
}

/** No name of a key has this character. */
const rangeMark = "\u0100";

function admit(queue: KeyQueue): void {
  const { entries } = queue;
  for (; queue.holders < entries.length; queue.holders++) {
    const { ticket, use } = entries[queue.holders]!;
    if (queue.holders > 0 && (use === "both" || use !== entries[0]!.use)) return;
    if (--ticket.waitsFor === 0) ticket.admitted?.resolve();
  }
}

/** A scanned range into which the attempt writes counts as a key, so that transactions with that same range take turns. */
function usesOf({ readSet, buffer }: TransactAttempt): Map<string, Use> {
  const uses = new Map<string, Use>();
  for (const name of readSet.names) uses.set(name, "read");
  for (const name of buffer.names) uses.set(name, uses.has(name) ? "both" : "write");
  for (const range of readSet.ranges)
    if (buffer.writesInto(range))
      uses.set(keyAsMapKey(range.start) + rangeMark + (range.end ? keyAsMapKey(range.end) : ""), "both");
  return uses;
}

import type { PinnedRead } from "../kv/pinned/pinned-read.ts";
import type { PageRead, QueryRead, TransactionRead } from "./caller.ts";
import { slicedBytesMax } from "./service-limits.ts";

export type LongRead = QueryRead | PageRead | TransactionRead;

/** The reads that have begun at a pinned revision, and need further turns of the event loop. */
export class SlicedReads {
  /** In the order of their beginning. `bytes` is what a read held after its last slice. */
  readonly #begun = new Map<LongRead, { readonly work: PinnedRead<unknown>; bytes: number }>();
  #paused: LongRead[] = [];
  #bytes = 0;

  get pausedCount(): number {
    return this.#paused.length;
  }

  workOf(read: LongRead): PinnedRead<unknown> | undefined {
    return this.#begun.get(read)?.work;
  }

  /** While the unfinished results take too much memory, only the oldest transaction that can be sent gets on. */
  mayAdvance(read: TransactionRead): boolean {
    if (this.#bytes < slicedBytesMax) return true;
    for (const other of this.#begun.keys())
      if (other.type === "transaction" && !other.source.isBacklogged()) return other === read;
    return true;
  }

  /** Keeps a read until the next turn, or until the disk has answered. */
  pause(read: LongRead, work = this.workOf(read)): void {
    read.source.hold(read.waitingBytes);
    this.#paused.push(read);
    if (work === undefined) return;
    this.#bytes += work.heldBytes - (this.#begun.get(read)?.bytes ?? 0);
    this.#begun.set(read, { work, bytes: work.heldBytes });
  }

  /** Releases the pin of a read. If it gets another slice, it begins anew. */
  end(read: LongRead): void {
    const begun = this.#begun.get(read);
    if (begun === undefined) return;
    begun.work.close();
    this.#bytes -= begun.bytes;
    this.#begun.delete(read);
  }

  /** Removes and returns the paused reads that can go on. Nothing stays pinned for a client that has left or is late. */
  takeResumed(nowMs: number): LongRead[] {
    for (const read of this.#begun.keys())
      if (!read.source.isOpen || nowMs >= read.deadlineMs) this.end(read);
    const isCold = (read: LongRead): boolean => this.workOf(read)?.pin.waits.isWaiting === true;
    const paused = this.#paused;
    this.#paused = paused.filter(isCold);
    return paused.filter((read) => read.source.isOpen && !isCold(read));
  }

  get isEmpty(): boolean {
    return this.#begun.size === 0 && this.#paused.length === 0;
  }

  /** Releases all pins. Removes and returns the paused reads. */
  takeAll(): LongRead[] {
    for (const read of this.#begun.keys()) this.end(read);
    return this.#paused.splice(0);
  }
}

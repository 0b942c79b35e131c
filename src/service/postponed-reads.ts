import type { Clock } from "../env/clock.ts";
import { keyAsMapKey } from "../kv/lease/lease-table.ts";
import type { GetOperation, Transaction } from "../kv/transaction/transaction.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { IndexRead, Read } from "./caller.ts";

type DataRead = Exclude<Read, IndexRead>;

/** One command ends at most this many overdue keys. */
const keysMax = 256;
/** A command takes no more keys once it has this many bytes of them. */
const keyBytesMax = 1024 * 1024;

/** The reads that would show an overdue key or lease. They are tried again when entries were applied. */
export class PostponedReads {
  readonly #clock: Clock;
  #reads: DataRead[] = [];
  /** When each read was postponed first, in monotonic ms. */
  readonly #sinceMs = new WeakMap<DataRead, number>();
  /** The overdue keys of the reads for which no command was proposed yet. */
  readonly #keys = new Map<string, Bytes>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get count(): number {
    return this.#reads.length;
  }

  add(read: DataRead, keys: readonly Bytes[]): void {
    this.#reads.push(read);
    if (!this.#sinceMs.has(read)) this.#sinceMs.set(read, this.#clock.monotonicMs());
    for (const key of keys) this.#keys.set(keyAsMapKey(key), key);
  }

  /**
   * Returns a transaction that touches keys of the new reads, and so ends those that are overdue. Then such a read need not
   * wait for all the keys that have expired before its own.
   */
  takeTransaction(): Transaction | undefined {
    if (this.#keys.size === 0) return undefined;
    const ifTrue: GetOperation[] = [];
    let bytes = 0;
    for (const [name, key] of this.#keys) {
      if (ifTrue.length === keysMax || bytes >= keyBytesMax) break;
      this.#keys.delete(name);
      ifTrue.push({ type: "get", key });
      bytes += key.length;
    }
    return { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
  }

  takeAll(): DataRead[] {
    this.#keys.clear();
    return this.#reads.splice(0);
  }

  /** Removes and returns the reads that have waited for longer than `waitMsOf` allows. */
  takeLate(waitMsOf: (read: DataRead) => number): DataRead[] {
    const nowMs = this.#clock.monotonicMs();
    const isLate = (read: DataRead) => nowMs - this.#sinceMs.get(read)! > waitMsOf(read);
    const late = this.#reads.filter(isLate);
    this.#reads = this.#reads.filter((read) => !isLate(read));
    return late;
  }
}

import type { Clock } from "../env/clock.ts";
import { isList } from "../kv/range-read.ts";
import type { Transaction } from "../kv/transaction/transaction.ts";
import type { Bytes } from "../lib/bytes.ts";
import type { KeyRead, PageRead } from "./caller.ts";

type DataRead = KeyRead | PageRead;

/** One command ends the overdue keys of at most this many reads, and a list of keys counts only if it is this short. */
const keysMax = 256;
/** A command takes no more keys once it has this many bytes of them. The keys of a list have no size limit of their own. */
const keyBytesMax = 1024 * 1024;

/** The reads that would show an overdue key or lease. They are tried again whenever entries were applied. */
export class PostponedReads {
  readonly #clock: Clock;
  #reads: DataRead[] = [];
  /** When each read was postponed first, in monotonic ms. */
  readonly #sinceMs = new WeakMap<DataRead, number>();
  /** The keys of reads for which no command was proposed yet. */
  #keys: Bytes[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get count(): number {
    return this.#reads.length;
  }

  add(read: DataRead): void {
    this.#reads.push(read);
    if (this.#sinceMs.has(read)) return;
    this.#sinceMs.set(read, this.#clock.monotonicMs());
    const keys = read.type === "key" ? [read.key] : read.range.keys;
    if (isList(keys) && keys.length <= keysMax) this.#keys.push(...keys);
  }

  /**
   * Returns a transaction that touches keys of the new reads, and so ends those that are overdue. Then such a read need not
   * wait for all the keys that have expired before its own.
   */
  takeTransaction(): Transaction | undefined {
    if (this.#keys.length === 0) return undefined;
    let [count, bytes] = [0, 0];
    while (count < Math.min(keysMax, this.#keys.length) && bytes < keyBytesMax)
      bytes += this.#keys[count++]!.length;
    const ifTrue = this.#keys.splice(0, count).map((key) => ({ type: "get", key }) as const);
    return { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
  }

  takeAll(): DataRead[] {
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

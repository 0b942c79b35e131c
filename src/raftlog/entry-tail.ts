import { assert } from "../lib/assert.ts";
import { Queue } from "../lib/queue.ts";
import type { Entry, Index } from "../raft/types.ts";

/**
 * The approximate memory, in bytes, that one entry takes besides its data: the object, the byte array and the
 * references.
 */
const entryHeapBytes = 200;

/** A cache of the newest log entries. Above `bytesMax` it evicts the oldest ones, but never the last entry. */
export class EntryTail {
  readonly #bytesMax: number;
  readonly #entries = new Queue<Entry>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get size(): number {
    return this.#entries.length;
  }

  /** The index of the oldest entry in memory, or undefined when there is none. */
  get firstIndex(): Index | undefined {
    return this.#entries.first?.index;
  }

  push(entry: Entry): void {
    const { last } = this.#entries;
    assert(last === undefined || entry.index === last.index + 1, "the tail has no gap");
    this.#entries.push(entry);
    this.#bytes += entry.data.length + entryHeapBytes;
    while (this.#bytes > this.#bytesMax && this.size > 1) this.#dropFirst();
  }

  /** Drops the entry `from` and all later ones. */
  truncate(from: Index): void {
    while (this.size > 0 && this.#entries.last!.index >= from)
      this.#bytes -= this.#entries.pop().data.length + entryHeapBytes;
  }

  /** Evicts the entries up to and including `index` from the cache, but always keeps the newest entry. */
  evict(index: Index): void {
    while (this.size > 1 && this.firstIndex! <= index) this.#dropFirst();
  }

  /** Returns the entry at this index, which must be in memory. */
  at(index: Index): Entry {
    return this.#entries.at(index - this.firstIndex!);
  }

  #dropFirst(): void {
    this.#bytes -= this.#entries.shift().data.length + entryHeapBytes;
  }
}

import { assert } from "../lib/assert.ts";
import type { Entry, Index } from "../raft/types.ts";

/**
 * The approximate memory, in bytes, that one entry takes besides its data: the object, the byte array and the
 * references.
 */
const entryHeapBytes = 200;

/** A cache of the newest log entries. Above `bytesMax` it evicts the oldest ones, but never the last entry. */
export class EntryTail {
  readonly #bytesMax: number;
  /** The cached entries, from position `#head` on. Earlier slots held evicted entries, and are removed in bulk for speed. */
  #entries: (Entry | undefined)[] = [];
  #head = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get size(): number {
    return this.#entries.length - this.#head;
  }

  /** The index of the oldest entry in memory, or undefined when there is none. */
  get firstIndex(): Index | undefined {
    return this.#entries[this.#head]?.index;
  }

  push(entry: Entry): void {
    const last = this.#entries[this.#entries.length - 1];
    assert(last === undefined || entry.index === last.index + 1, "the tail has no gap");
    this.#entries.push(entry);
    this.#bytes += entry.data.length + entryHeapBytes;
    while (this.#bytes > this.#bytesMax && this.size > 1) this.#dropFirst();
  }

  /** Drops the entry `from` and all later ones. */
  truncate(from: Index): void {
    while (this.size > 0 && this.#entries[this.#entries.length - 1]!.index >= from) {
      this.#bytes -= this.#entries.pop()!.data.length + entryHeapBytes;
    }
    if (this.size > 0) return;
    this.#entries = [];
    this.#head = 0;
  }

  /** Returns the entry at this index, which must be in memory. */
  at(index: Index): Entry {
    return this.#entries[this.#head + index - this.firstIndex!]!;
  }

  #dropFirst(): void {
    this.#bytes -= this.#entries[this.#head]!.data.length + entryHeapBytes;
    this.#entries[this.#head++] = undefined;
    if (this.#head * 2 < this.#entries.length) return;
    this.#entries = this.#entries.slice(this.#head);
    this.#head = 0;
  }
}

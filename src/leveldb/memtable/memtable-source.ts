import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import type { RowSource } from "../run/row-stream.ts";
import { offsetBits, offsetMask } from "./arena.ts";
import { leafPlaces } from "./leaf-slab.ts";
import type { MemtableParts } from "./memtable.ts";
import { type EntryMemory, entryHeaderBytes } from "./memtable-entry.ts";

/** Reads the rows of a sealed (immutable) memtable in key order, for a flush to disk. */
export class MemtableSource implements RowSource {
  isValid = true;
  bytes: Bytes = emptyBytes;
  keyStart = 0;
  keyEnd = 0;
  recordEnd = 0;
  sequence = 0;
  readonly #memory: EntryMemory;
  readonly #slabs: readonly Uint32Array[];
  readonly #leaves: Uint32Array;
  #leaf = 0;
  #place = -1;

  constructor(parts: MemtableParts, memory: EntryMemory) {
    this.#memory = memory;
    this.#slabs = parts.index.slabs.map((slab) => new Uint32Array(slab));
    this.#leaves = parts.index.leaves;
    this.advance();
  }

  advance(): void {
    this.#place++;
    while (this.#place >= this.#leaves[this.#leaf * 3 + 2]!) {
      this.#leaf++;
      this.#place = 0;
      if (this.#leaf * 3 >= this.#leaves.length) {
        this.isValid = false;
        return;
      }
    }
    const at = this.#leaf * 3;
    const address = this.#slabs[this.#leaves[at]!]![this.#leaves[at + 1]! * leafPlaces + this.#place]!;
    const words = this.#memory.words[address >>> offsetBits]!;
    const word = (address & offsetMask) >>> 2;
    this.bytes = this.#memory.chunks[address >>> offsetBits]!;
    this.keyStart = (address & offsetMask) + entryHeaderBytes;
    this.keyEnd = this.keyStart + words[word]!;
    this.recordEnd = this.keyEnd + words[word + 1]!;
    this.sequence = this.#memory.sequence(address);
  }
}

import type { MemoryFor, TableReader } from "../../env/tables/tables.ts";
import type { Bytes } from "../../lib/bytes.ts";

/** Maximum number of blocks in one read-ahead. Reading them together is about three times faster than one by one. */
export const aheadMax = 8;

/** A read-ahead buffer for one reader that goes through the blocks of a file, forward or backward. */
export class BlocksAhead {
  #table: Pick<TableReader, "blocks"> | undefined;
  #first = 0;
  #inARow = 0;
  /** Whether to read ahead backward. False once such a read has missed the wanted block, as happens among large values. */
  #readsBackward = true;
  #blocks: readonly Bytes[] = [];
  readonly #memoryFor: MemoryFor | undefined;

  /** `memoryFor` allocates the buffers that blocks are read into. By default each read allocates a new one. */
  constructor(memoryFor?: MemoryFor) {
    this.#memoryFor = memoryFor;
  }

  /** Returns block `number` of `table`. Read-ahead stays within the blocks [start, end). */
  read(table: Pick<TableReader, "blocks">, number: number, start: number, end: number): Bytes {
    const at = number - this.#first;
    const { length } = this.#blocks;
    const isSameTable = table === this.#table;
    if (isSameTable && at >= 0 && at < length) return this.#blocks[at]!;
    // A reader that has just jumped may soon jump again, so the read-ahead grows only with the blocks read in a row.
    const isBackward = at === -1 && this.#readsBackward;
    const inARow = isSameTable && (at === length || isBackward) ? this.#inARow + length : 0;
    const most = Math.min(inARow ** 2 || 1, aheadMax, isBackward ? number + 1 - start : end - number);
    const first = isBackward ? number + 1 - most : number;
    this.#blocks = table.blocks(first, most, this.#memoryFor);
    this.#table = table;
    this.#first = first;
    this.#inARow = inARow;
    if (first + this.#blocks.length > number) return this.#blocks[number - first]!;
    this.#readsBackward = false;
    return this.read(table, number, number, number + 1);
  }
}

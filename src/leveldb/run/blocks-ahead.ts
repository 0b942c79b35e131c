import type { MemoryFor, TableReader } from "../../env/tables/tables.ts";
import type { Bytes } from "../../lib/bytes.ts";

/** Maximum number of blocks in one read-ahead. Reading them together is about three times faster than one by one. */
export const aheadMax = 8;

/** A read-ahead buffer for one reader that goes through the blocks of a file in order. */
export class BlocksAhead {
  #table: Pick<TableReader, "blocks"> | undefined;
  #first = 0;
  #inARow = 0;
  #blocks: readonly Bytes[] = [];
  readonly #memoryFor: MemoryFor | undefined;

  /** `memoryFor` allocates the buffers that blocks are read into. By default each read allocates a new one. */
  constructor(memoryFor?: MemoryFor) {
    this.#memoryFor = memoryFor;
  }

  /** Returns block `number` of `table`. Read-ahead stops before block `end`. */
  read(table: Pick<TableReader, "blocks">, number: number, end: number): Bytes {
    const at = number - this.#first;
    const isSameTable = table === this.#table;
    if (!isSameTable || at < 0 || at >= this.#blocks.length) {
      // A reader that has just jumped may soon jump again, so the read-ahead grows only with the blocks read in a row.
      const isNext = isSameTable && at === this.#blocks.length;
      this.#inARow = isNext ? this.#inARow + at : 0;
      const most = Math.min(this.#inARow ** 2 || 1, aheadMax, end - number);
      this.#blocks = table.blocks(number, most, this.#memoryFor);
      this.#table = table;
      this.#first = number;
    }
    return this.#blocks[number - this.#first]!;
  }
}

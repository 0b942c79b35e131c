import type { MemoryFor } from "../../env/tables/tables.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import type { RunPart, TableFile } from "../manifest.ts";
import { type RowBlock, RowPointer } from "./block.ts";
import { BlocksAhead } from "./blocks-ahead.ts";
import type { RowSource } from "./row-stream.ts";
import type { Table } from "./table.ts";

/**
 * Reads the rows of a run in order, with one file open at a time. If `RunPart.from` is set for a file, skips the file's rows
 * before that key, because a merge has already moved them to another run.
 *
 * After `advance`, the bytes of the previous row are still valid. A second `advance` may overwrite them.
 */
export class RunSource implements RowSource {
  isValid = true;
  readonly #parts: readonly RunPart[];
  readonly #open: (file: TableFile) => Table;
  readonly #pointer = new RowPointer(emptyBytes);
  #part = -1;
  #table: Table | undefined;
  #blockNumber = 0;
  #block: RowBlock | undefined;
  #ahead = new BlocksAhead();
  /** Number of rows read so far from the current file. */
  #rows = 0;

  constructor(parts: readonly RunPart[], open: (file: TableFile) => Table) {
    this.#parts = parts;
    this.#open = open;
    try {
      this.#nextPart();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  get bytes(): Bytes {
    return this.#pointer.bytes;
  }

  get keyStart(): number {
    return this.#pointer.keyStart;
  }

  get keyEnd(): number {
    return this.#pointer.keyEnd;
  }

  get recordEnd(): number {
    return this.#pointer.recordEnd;
  }

  get sequence(): number {
    return this.#pointer.sequence;
  }

  advance(): void {
    const table = this.#table!;
    const row = this.#pointer.row + 1;
    this.#rows++;
    if (row < this.#block!.count) table.rows.load(this.#pointer, this.#block!, row);
    else if (this.#blockNumber + 1 < table.footer.dataBlocks) this.#load(table, this.#blockNumber + 1);
    else this.#endPart(table);
  }

  /** Releases the file that is being read, and ends the iteration. */
  close(): void {
    this.#table?.release();
    this.#table = undefined;
    this.isValid = false;
  }

  #endPart(table: Table): void {
    const { rows } = table.file;
    const isWhole = this.#parts[this.#part]!.from === undefined;
    if (isWhole && this.#rows !== rows)
      throw table.damaged(`it has ${this.#rows} rows, MANIFEST names ${rows}`);
    this.close();
    this.#nextPart();
  }

  #nextPart(): void {
    const part = this.#parts[++this.#part];
    this.isValid = part !== undefined;
    if (part === undefined) return;
    this.#rows = 0;
    this.#ahead = new BlocksAhead(alternatingMemory());
    const table = this.#open(part.file);
    this.#table = table;
    const { from } = part;
    this.#load(table, from === undefined ? 0 : table.rows.blockOf(from));
    while (from !== undefined && this.#pointer.compareKey(from) < 0) this.advance();
  }

  #load(table: Table, blockNumber: number): void {
    this.#blockNumber = blockNumber;
    this.#block = table.rows.rowsAhead(blockNumber, this.#ahead);
    table.rows.load(this.#pointer, this.#block, 0);
  }
}

/**
 * Returns a function that provides buffers for reading blocks. The function alternates between two buffers, to avoid
 * allocations. One buffer is not enough: `advance` may read new blocks, and that must not overwrite the previous row, which
 * has to stay valid for one more step.
 */
function alternatingMemory(): MemoryFor {
  const buffers = [emptyBytes, emptyBytes];
  let turn = 0;
  return (bytes) => {
    turn = 1 - turn;
    if (buffers[turn]!.length < bytes) buffers[turn] = new Uint8Array(bytes);
    return buffers[turn]!.subarray(0, bytes);
  };
}

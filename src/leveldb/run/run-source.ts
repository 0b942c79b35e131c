import type { MemoryFor } from "../../env/tables/tables.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import type { RunPart, TableFile } from "../manifest.ts";
import { RowPointer } from "./block.ts";
import { BlocksAhead } from "./blocks-ahead.ts";
import type { RowSource } from "./row-stream.ts";
import type { Section } from "./section.ts";
import { sectionNames } from "./split.ts";
import { largeBytes, type Table } from "./table.ts";

export interface RunSourceOptions {
  /** Leaves out the older versions in a split file. */
  readonly skipsOlder?: boolean;
  /**
   * Moves through the heads of a file with large values, and reads a value only in `loadValue`. Otherwise a merge would hold
   * one value for each section of each run.
   */
  readonly isLazy?: boolean;
}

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
  readonly #options: RunSourceOptions;
  #pointer = new RowPointer(emptyBytes);
  #part = -1;
  #table: Table | undefined;
  /** The sections of the file that have rows left, and the one with the current row. */
  #sections: SectionRows[] = [];
  #current = 0;
  /** Number of rows read so far from the current file. */
  #rows = 0;

  constructor(parts: readonly RunPart[], open: (file: TableFile) => Table, options: RunSourceOptions = {}) {
    this.#options = options;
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
    this.#rows++;
    if (!this.#sections[this.#current]!.advance()) this.#sections.splice(this.#current, 1);
    this.#choose();
  }

  loadValue(): void {
    const rows = this.#sections[this.#current]!;
    if (rows instanceof LazyRows) this.#pointer = rows.load();
  }

  /** Releases the file that is being read, and ends the iteration. */
  close(): void {
    this.#table?.release();
    this.#table = undefined;
    this.isValid = false;
  }

  #endPart(table: Table): void {
    const rows = this.#options.skipsOlder && table.footer.split ? table.footer.keys : table.file.rows;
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
    const table = this.#open(part.file);
    this.#table = table;
    const { skipsOlder = false, isLazy = false } = this.#options;
    this.#sections = sectionNames
      .filter((name) => !skipsOlder || name !== "older")
      .map((name) =>
        isLazy && table.hasLargeBlocks && table.heads[name].hasHeads
          ? new LazyRows(table.heads[name], table.rows[name])
          : new SectionRows(table.rows[name]),
      )
      .filter((rows) => rows.begin(part.from));
    this.#choose();
  }

  #choose(): void {
    const sections = this.#sections;
    if (sections.length === 0) return this.#endPart(this.#table!);
    let first = 0;
    for (let at = 1; at < sections.length; at++)
      if (sections[at]!.pointer.hasSmallerKey(sections[first]!.pointer)) first = at;
    this.#current = first;
    this.#pointer = sections[first]!.pointer;
  }
}

/** Goes through one section. Each method returns whether `pointer` is on a row. */
class SectionRows {
  pointer = new RowPointer(emptyBytes);
  readonly #section: Section;
  readonly #memoryFor = alternatingMemory();
  #ahead = new BlocksAhead(this.#memoryFor);
  #blockNumber = 0;

  constructor(section: Section) {
    this.#section = section;
  }

  begin(from: Bytes | undefined): boolean {
    if (from === undefined || this.#section.blocks === 0) return this.#enter(0);
    this.#enter(this.#section.blockOf(from));
    while (this.pointer.compareKey(from) < 0) if (!this.advance()) return false;
    return true;
  }

  advance(): boolean {
    const { block, row } = this.pointer;
    if (block === undefined || row + 1 === block.count) return this.#enter(this.#blockNumber + 1);
    this.#section.load(this.pointer, block, row + 1);
    return true;
  }

  /** Lets go of a large block after its last row. Only `advance` may follow. */
  release(): void {
    const { block, row, bytes } = this.pointer;
    if (bytes.length < largeBytes || row + 1 < block!.count) return;
    this.pointer = new RowPointer(emptyBytes);
    this.#ahead = new BlocksAhead(this.#memoryFor);
  }

  #enter(blockNumber: number): boolean {
    if (blockNumber === this.#section.blocks) return false;
    this.#blockNumber = blockNumber;
    this.#section.load(this.pointer, this.#section.rowsAhead(blockNumber, this.#ahead), 0);
    return true;
  }
}

/** Goes through the heads of a section. A second reader follows through its rows, one step for each `load`. */
class LazyRows extends SectionRows {
  readonly #values: SectionRows;
  readonly #table: Section["table"];
  #hasBegun = false;

  constructor(heads: Section, rows: Section) {
    super(heads);
    this.#values = new SectionRows(rows);
    this.#table = rows.table;
  }

  override advance(): boolean {
    this.#values.release();
    return super.advance();
  }

  load(): RowPointer {
    const { bytes, keyStart, keyEnd, sequence } = this.pointer;
    const isOnRow = this.#hasBegun ? this.#values.advance() : this.#values.begin(this.pointer.key());
    this.#hasBegun = true;
    const row = this.#values.pointer;
    if (isOnRow && row.sequence === sequence && row.hasKeyOf(bytes, keyStart, keyEnd)) return row;
    throw this.#table.damaged("a head has no row");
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

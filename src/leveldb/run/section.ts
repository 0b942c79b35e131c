import { pageBlockBytes, sqlitePageBytes, type TableReader as TableBlocks } from "../../env/tables/tables.ts";
import { type Bytes, compareBytes, emptyBytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { explanationOf, KvraftError, withoutAdvice } from "../../lib/error.ts";
import type { TableFile } from "../manifest.ts";
import { printableKey } from "../printable-key.ts";
import type { ShownRow } from "../read/shown-row.ts";
import { isTombstoneRecord, readStored } from "../record.ts";
import { checkBlock, openBlock, type RowBlock, RowPointer } from "./block.ts";
import type { BlockCache } from "./block-cache.ts";
import { BlockIndex, blockBytesPerIndexByte, sharedBytesOf } from "./block-index.ts";
import { aheadMax, type BlocksAhead } from "./blocks-ahead.ts";
import { readHead } from "./heads.ts";
import { rowsOf } from "./packed-block.ts";
import type { SectionPlace } from "./section-places.ts";
import type { TableFooter } from "./table-footer.ts";

/**
 * A reusable buffer for a block that is read for a single-key lookup and will not be cached. All tables of a thread share
 * it.
 */
const sharedPage = new Uint8Array(sqlitePageBytes);
const lendSharedPage = (): Bytes => sharedPage;
/** Reused by every lookup. A pointer keeps its last block, so one for each section would keep a block of each file. */
const sharedPointer = new RowPointer(emptyBytes);
const noIndex = new BlockIndex(new Uint8Array(4), 0);

/** What a section needs of its `TableReader`. */
interface SectionOwner extends Pick<TableBlocks, "block" | "blocks"> {
  readonly file: TableFile;
  readonly footer: TableFooter;
  decoding<T>(run: () => T): T;
  damaged(what: string, cause?: unknown): Error;
}

/** The sorted blocks of one file that hold some of its rows (split.ts), or their heads. Here they are numbered from 0. */
export class Section {
  readonly table: SectionOwner;
  /** May be 0. Then only `find` may be called. */
  readonly blocks: number;
  readonly #cache: BlockCache | undefined;
  readonly hasHeads: boolean;
  readonly #numbers: Uint32Array;
  readonly #seed: number;
  readonly #index = noIndex;

  /** Reads the index. Throws CORRUPTION if it is corrupt. */
  constructor(
    table: SectionOwner,
    cache: BlockCache | undefined,
    { numbers, seed, index, hasHeads }: SectionPlace,
  ) {
    const { smallest, largest } = table.file;
    this.table = table;
    this.#cache = cache;
    this.hasHeads = hasHeads;
    this.#numbers = numbers;
    this.#seed = seed;
    this.blocks = numbers.length;
    if (this.blocks === 0) return;
    const readIndex = (): BlockIndex =>
      new BlockIndex(
        openBlock(table.block(index.number), index.seed, index.number),
        sharedBytesOf(smallest, largest),
      );
    this.#index = table.decoding(readIndex);
    if (this.#index.blocks !== this.blocks)
      throw table.damaged(`its index is of ${this.#index.blocks} blocks, not ${this.blocks}`);
    const blockBytes = Math.max(sqlitePageBytes, table.file.bytes / table.file.blocks);
    if (this.#index.bytes * blockBytesPerIndexByte > this.blocks * blockBytes)
      this.#index = this.#index.truncated();
  }

  /** Whether most rows are older versions that lie between the newest ones. */
  get hasMostlyVersions(): boolean {
    const { rows, keys, split } = this.table.footer;
    return split === undefined && rows > 2 * keys;
  }

  get indexBytes(): number {
    return this.#index.bytes + this.#numbers.byteLength;
  }

  /** Makes `row` show the row at `pointer`, without a copy. */
  show({ bytes, keyStart, keyEnd, recordEnd, sequence }: RowPointer, row: ShownRow): void {
    row.bytes = bytes;
    row.keyStart = keyStart;
    row.keyEnd = keyEnd;
    row.modified = sequence;
    try {
      readStored(bytes, keyEnd, recordEnd, row);
      if (this.hasHeads) readHead(bytes, row);
    } catch (error) {
      throw error instanceof DecodeError ? this.table.damaged(error.message, error) : error;
    }
  }

  /**
   * Returns the newest version of `key` at or below `sequence`, in a buffer that the next read of any table may overwrite.
   * For corrupt data, throws CORRUPTION and names the key.
   */
  find(key: Bytes, sequence: number, fillCache: boolean): RowPointer | undefined {
    if (this.blocks === 0) return undefined;
    try {
      const row = this.#find(key, sequence, fillCache);
      // `isTombstoneRecord` throws if the record's header is corrupt. Call it here, where the error can still name the file.
      if (row !== undefined) isTombstoneRecord(row.bytes, row.keyEnd, row.recordEnd);
      return row;
    } catch (thrown) {
      const error = thrown instanceof DecodeError ? this.table.damaged(thrown.message, thrown) : thrown;
      if (!(error instanceof KvraftError && error.code === "CORRUPTION")) throw error;
      throw new KvraftError(
        "CORRUPTION",
        {
          action: `read the key ${printableKey(key)}`,
          problem: withoutAdvice(error),
          advice: explanationOf(error).advice,
        },
        {
          cause: error,
        },
      );
    }
  }

  /** Returns a block of rows, from the cache if possible. With `fillCache`, a block from the file goes into the cache. */
  rows(block: number, fillCache = true): RowBlock {
    const cached = this.#cache?.get(this.table.file.number, this.#numbers[block]!);
    if (cached !== undefined) return cached;
    const rows = this.#checkRows(block, this.table.block(this.#numbers[block]!));
    if (fillCache) this.#cache?.add(this.table.file.number, this.#numbers[block]!, rows);
    return rows;
  }

  /**
   * Returns a block for a sequential scan, using read-ahead. The block is not added to the cache, so that scans do not
   * evict the blocks of point reads.
   */
  rowsAhead(block: number, ahead: BlocksAhead): RowBlock {
    const cached = this.#cache?.get(this.table.file.number, this.#numbers[block]!);
    if (cached !== undefined) return cached;
    const number = this.#numbers[block]!;
    const start = number - this.#adjacent(block, -1);
    return this.#checkRows(
      block,
      ahead.read(this.table, number, start, number + 1 + this.#adjacent(block, 1)),
    );
  }

  /**
   * Returns the index of the first row in `block` at or after (`key`, `sequence`); `block.count` if there is none.
   * Overwrites `pointer`.
   */
  lowerBound(block: RowBlock, pointer: RowPointer, key: Bytes, sequence: number): number {
    let from = 0;
    let to = block.count;
    while (from < to) {
      const middle = (from + to) >>> 1;
      this.load(pointer, block, middle);
      if (pointer.isBefore(key, sequence)) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  load(pointer: RowPointer, block: RowBlock, row: number): void {
    try {
      pointer.load(block, row);
    } catch (error) {
      throw error instanceof DecodeError ? this.table.damaged(error.message, error) : error;
    }
  }

  /**
   * Returns the number of the block in which a search for (`key`, `sequence`) should start. The first row at or after
   * (`key`, `sequence`) is either in that block, or is the first row of the next block. For a key outside the file's range,
   * returns the first or the last block.
   */
  blockOf(key: Bytes, sequence = Infinity, fillCache = false): number {
    if (compareBytes(key, this.table.file.smallest) < 0) return 0;
    if (compareBytes(key, this.table.file.largest) > 0) return this.blocks - 1;
    return this.#blockOf(key, sequence, fillCache);
  }

  #blockOf(key: Bytes, sequence: number, fillCache: boolean): number {
    const isExact = this.#index.isExactFor(key);
    if (isExact && sequence < this.table.footer.sequenceMin) return this.#index.lastBlockOf(key);
    let from = this.#index.blockOf(key);
    if ((isExact && sequence >= this.table.footer.sequenceMax) || !this.#index.endsInside(from, key))
      return from;
    // The versions of one key may span many blocks, and so may the keys that a truncated index cannot tell apart. Find the
    // block with a binary search that compares with the last row of each block.
    const pointer = sharedPointer;
    let to = this.#index.lastBlockOf(key);
    while (from < to) {
      const middle = (from + to) >>> 1;
      const last = isExact ? this.#index.lastSequenceOf(middle) : undefined;
      if (last === undefined) {
        const block = this.#borrowRows(middle, fillCache);
        this.load(pointer, block, block.count - 1);
      }
      if (last === undefined ? pointer.isBefore(key, sequence) : last > sequence) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  /** Returns how many further blocks of this section can be read together with `block`. */
  #adjacent(block: number, direction: 1 | -1): number {
    const numbers = this.#numbers;
    let count = Math.min(aheadMax - 1, direction === 1 ? this.blocks - 1 - block : block);
    while (numbers[block + count * direction] !== numbers[block]! + count * direction) count--;
    return count;
  }

  #checkRows(block: number, bytes: Bytes): RowBlock {
    try {
      checkBlock(bytes, this.#seed, this.#numbers[block]!);
      return rowsOf(bytes);
    } catch (error) {
      throw error instanceof DecodeError ? this.table.damaged(error.message, error) : error;
    }
  }

  #find(key: Bytes, sequence: number, fillCache: boolean): RowPointer | undefined {
    const pointer = sharedPointer;
    let at = this.#blockOf(key, sequence, fillCache);
    let block = this.#borrowRows(at, fillCache);
    let row = this.lowerBound(block, pointer, key, sequence);
    if (row === block.count) {
      if (++at === this.blocks) return undefined;
      block = this.#borrowRows(at, fillCache);
      row = 0;
    }
    this.load(pointer, block, row);
    return pointer.compareKey(key) === 0 && pointer.sequence <= sequence ? pointer : undefined;
  }

  /**
   * Returns a block of rows, from the cache if possible. The block may be in a reused buffer, so it is valid only until the
   * next `#borrowRows` call on any table.
   */
  #borrowRows(block: number, fillCache: boolean): RowBlock {
    const { number } = this.table.file;
    const place = this.#numbers[block]!;
    const cached = this.#cache?.borrow(number, place);
    if (cached !== undefined) return cached;
    const page = fillCache ? this.#cache?.admit(number, place) : undefined;
    const bytes = this.table.blocks(place, 1, page === undefined ? lendSharedPage : () => page)[0]!;
    const rows = this.#checkRows(block, bytes);
    if (page !== undefined)
      this.#cache?.add(number, place, rows, rows.bytes.length > pageBlockBytes ? undefined : page);
    return rows;
  }
}

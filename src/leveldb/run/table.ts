import { pageBytes, type Table as TableBlocks, type Tables } from "../../env/tables/tables.ts";
import { assert } from "../../lib/assert.ts";
import {
  type Bytes,
  compareBytes,
  copyBetween,
  emptyBytes,
  equalBytes,
  fromUtf8Strict,
  toHex,
} from "../../lib/bytes.ts";
import { DecodeError, readU32 } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
import { startOfBytes } from "../../lib/text.ts";
import { corruption } from "../corruption.ts";
import { runPath } from "../folder-names.ts";
import type { TableFile } from "../manifest.ts";
import { isTombstoneRecord } from "../record.ts";
import { checkBlock, openBlock, type RowBlock, RowPointer } from "./block.ts";
import type { BlockCache } from "./block-cache.ts";
import { BlockIndex, sharedBytesOf } from "./block-index.ts";
import type { BlocksAhead } from "./blocks-ahead.ts";
import { mayContain } from "./bloom-filter.ts";
import { rowsOf } from "./packed-block.ts";
import { decodeFooter, metaBlocks, type TableFooter } from "./table-footer.ts";

/**
 * A reusable buffer for a block that is read for a single-key lookup and will not be cached. All tables of a thread share
 * it.
 */
const sharedPage = new Uint8Array(pageBytes);
const lendSharedPage = (): Bytes => sharedPage;

/** A version of a key in a file. */
export interface StoredVersion {
  readonly sequence: number;
  /** An encoded record (record.ts). The reader must not change its bytes. */
  readonly record: Bytes;
}

/**
 * An open, reference-counted table file. Every read verifies the bytes, and throws CORRUPTION with the file's name if
 * they are damaged.
 */
export class Table {
  readonly file: TableFile;
  readonly path: string;
  readonly footer: TableFooter;
  readonly #blocks: TableBlocks;
  readonly #index: BlockIndex;
  /** The Bloom filter of the keys. The first call of `mayContain` reads it from the file. */
  #filter: Bytes | undefined;
  readonly #cache: BlockCache | undefined;
  readonly #released: (table: Table) => void;
  /** Scratch row pointer, reused by every lookup to avoid an allocation. */
  readonly #pointer = new RowPointer(emptyBytes);
  #holders = 1;

  /**
   * Opens the table file with a reference count of 1. The last `release` closes it and then calls `released`.
   * `file` is the table's entry in MANIFEST. Throws CORRUPTION if the file on disk does not match that entry.
   */
  constructor(
    tables: Tables,
    folder: string,
    file: TableFile,
    cache: BlockCache | undefined,
    released: (table: Table) => void = () => {},
  ) {
    this.file = file;
    this.path = runPath(folder, file.number);
    this.#cache = cache;
    this.#released = released;
    this.#blocks = tables.open(this.path);
    try {
      this.footer = this.#readFooter();
      this.#index = this.decoding(() => this.#readIndex());
      if (this.#index.blocks !== this.footer.dataBlocks)
        throw this.damaged(`its index is of ${this.#index.blocks} blocks, not ${this.footer.dataBlocks}`);
    } catch (error) {
      this.#blocks.close();
      throw error;
    }
  }

  /** Memory that the open file uses for its filter and its index, in bytes. */
  get residentBytes(): number {
    return (this.#filter?.length ?? 0) + this.#index.bytes;
  }

  /** Adds a reference, which keeps the file open until a matching `release`. */
  hold(): void {
    assert(this.#holders > 0, "a closed run is not held again");
    this.#holders++;
  }

  /** Drops a reference, and closes the file if it was the last one. */
  release(): void {
    assert(this.#holders > 0, "a run is released once per holder");
    this.#holders--;
    if (this.#holders > 0) return;
    this.#blocks.close();
    this.#released(this);
  }

  /** Whether a key with this hash may be in the file. If the answer is false, the file does not contain the key. */
  mayContain(hash: number): boolean {
    this.#filter ??= this.payload(this.footer.dataBlocks);
    return mayContain(this.#filter, hash);
  }

  /** Returns the newest version of `key` at or below `sequence`. For damaged data, throws CORRUPTION and names the key. */
  get(key: Bytes, sequence: number, fillCache = true): StoredVersion | undefined {
    const row = this.find(key, sequence, fillCache);
    return row && { sequence: row.sequence, record: keptBytes(row, row.keyEnd) };
  }

  /**
   * Like `get`, but returns a pointer into a buffer that the next read of any table may overwrite. Use `keptBytes` to keep
   * the row's bytes for longer.
   */
  find(key: Bytes, sequence: number, fillCache: boolean): RowPointer | undefined {
    try {
      const row = this.#find(key, sequence, fillCache);
      // `isTombstoneRecord` throws if the record's header is damaged. Call it here, where the error can still name the file.
      if (row !== undefined) isTombstoneRecord(row.bytes, row.keyEnd, row.recordEnd);
      return row;
    } catch (thrown) {
      const error = thrown instanceof DecodeError ? this.damaged(thrown.message, thrown) : thrown;
      if (!(error instanceof KvraftError && error.code === "CORRUPTION")) throw error;
      throw new KvraftError("CORRUPTION", `Cannot read the key ${printableKey(key)}: ${error.message}`, {
        cause: error,
      });
    }
  }

  /** Returns a block of rows, from the cache if possible. With `fillCache`, a block from the file goes into the cache. */
  rows(block: number, fillCache = true): RowBlock {
    const cached = this.#cache?.get(this.file.number, block);
    if (cached !== undefined) return cached;
    const rows = this.#checkRows(block, this.#blocks.block(block));
    if (fillCache) this.#cache?.add(this.file.number, block, rows);
    return rows;
  }

  /**
   * Returns a block for a sequential scan, using read-ahead. The block is not added to the cache, so that scans do not
   * evict the blocks of point reads.
   */
  rowsAhead(block: number, ahead: BlocksAhead): RowBlock {
    const cached = this.#cache?.get(this.file.number, block);
    return cached ?? this.#checkRows(block, ahead.read(this.#blocks, block, this.footer.dataBlocks));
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
      throw error instanceof DecodeError ? this.damaged(error.message, error) : error;
    }
  }

  #readIndex(): BlockIndex {
    const { smallest, largest } = this.file;
    return new BlockIndex(this.payload(this.footer.dataBlocks + 1), sharedBytesOf(smallest, largest));
  }

  /**
   * Returns the number of the block in which a search for (`key`, `sequence`) should start. The first row at or after
   * (`key`, `sequence`) is either in that block, or is the first row of the next block. For a key outside the file's range,
   * returns the first or the last block. `pointer` is scratch space and may be overwritten.
   */
  blockOf(key: Bytes, sequence = Infinity, pointer = this.#pointer, fillCache = false): number {
    if (compareBytes(key, this.file.smallest) < 0) return 0;
    if (compareBytes(key, this.file.largest) > 0) return this.footer.dataBlocks - 1;
    return this.#blockOf(key, sequence, pointer, fillCache);
  }

  #blockOf(key: Bytes, sequence: number, pointer: RowPointer, fillCache: boolean): number {
    let from = this.#index.blockOf(key);
    if (sequence === Infinity) return from;
    // The versions of one key may span many blocks. Find the block for `sequence` with a binary search that compares with
    // the last row of each block.
    let to = this.#index.lastBlockOf(key);
    while (from < to) {
      const middle = (from + to) >>> 1;
      const block = this.rows(middle, fillCache);
      this.load(pointer, block, block.count - 1);
      if (pointer.isBefore(key, sequence)) from = middle + 1;
      else to = middle;
    }
    return from;
  }

  #checkRows(block: number, bytes: Bytes): RowBlock {
    try {
      checkBlock(bytes, this.file.number, block);
      return rowsOf(bytes);
    } catch (error) {
      throw error instanceof DecodeError ? this.damaged(error.message, error) : error;
    }
  }

  /** Reads a block of any kind, verifies its checksum, and returns the bytes before the checksum. */
  payload(block: number): Bytes {
    return this.decoding(() => openBlock(this.#blocks.block(block), this.file.number, block));
  }

  /** Reads and checks a block, and returns the checksum at its end. */
  checksumOf(block: number): Bytes {
    const bytes = this.#blocks.block(block);
    this.decoding(() => openBlock(bytes, this.file.number, block));
    return bytes.subarray(bytes.length - 4);
  }

  /** Calls `run`, and turns its DecodeError into a CORRUPTION error that names the file. */
  decoding<T>(run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw error instanceof DecodeError ? this.damaged(error.message, error) : error;
    }
  }

  damaged(what: string, cause?: unknown): Error {
    return corruption(`read run "${this.path}"`, `the file is damaged (${what})`, cause);
  }

  #find(key: Bytes, sequence: number, fillCache: boolean): RowPointer | undefined {
    const pointer = this.#pointer;
    let at = this.#blockOf(key, sequence, pointer, fillCache);
    let block = this.#borrowRows(at, fillCache);
    let row = this.lowerBound(block, pointer, key, sequence);
    if (row === block.count) {
      if (++at === this.footer.dataBlocks) return undefined;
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
    const { number } = this.file;
    const cached = this.#cache?.borrow(number, block);
    if (cached !== undefined) return cached;
    const page = fillCache ? this.#cache?.admit(number, block) : undefined;
    const bytes = this.#blocks.blocks(block, 1, page === undefined ? lendSharedPage : () => page)[0]!;
    const rows = this.#checkRows(block, bytes);
    if (page !== undefined)
      this.#cache?.add(number, block, rows, rows.bytes.length > pageBytes ? undefined : page);
    return rows;
  }

  /**
   * Reads the footer and compares it with the file's entry in MANIFEST. This detects a file that was swapped for another
   * one with valid block checksums.
   */
  #readFooter(): TableFooter {
    const { blocks, checksum, rows, smallest, largest } = this.file;
    const bytes = this.#blocks.block(blocks - 1);
    const footer = this.decoding(() => decodeFooter(openBlock(bytes, this.file.number, blocks - 1)));
    const isKnown =
      readU32(bytes, bytes.length - 4) === checksum &&
      footer.rows === rows &&
      footer.dataBlocks === blocks - metaBlocks &&
      equalBytes(footer.smallest, smallest) &&
      equalBytes(footer.largest, largest);
    if (!isKnown) throw this.damaged("it is not the one that MANIFEST names");
    return footer;
  }
}

/**
 * Returns the bytes from the offset `start` to the end of the row, in a form that the caller may keep. Normally this is a
 * copy, because a later read may reuse the buffer. A result longer than `pageBytes` is a view instead, because such a large
 * buffer is never reused.
 */
export function keptBytes({ bytes, recordEnd }: RowPointer, start: number): Bytes {
  const isLarge = recordEnd - start > pageBytes;
  return isLarge ? bytes.subarray(start, recordEnd) : copyBetween(bytes, start, recordEnd);
}

/**
 * Returns the first 64 bytes of a key in a readable form: as text in quotes if they are printable, otherwise as
 * hexadecimal digits.
 */
export function printableKey(key: Bytes): string {
  const shown = startOfBytes(key, keyBytesShown);
  const text = fromUtf8Strict(shown);
  const isText = text !== undefined && !/\p{C}/u.test(text);
  const more = key.length > keyBytesShown ? "..." : "";
  return isText ? `${JSON.stringify(text)}${more}` : `0x${toHex(shown)}${more}`;
}

const keyBytesShown = 64;

import type { Table as TableBlocks, Tables } from "../../env/tables.ts";
import { assert } from "../../lib/assert.ts";
import { type Bytes, compareBytes, emptyBytes, equalBytes, fromUtf8Strict, toHex } from "../../lib/bytes.ts";
import { DecodeError, readU32 } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";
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

/** A version of a key in a file. */
export interface StoredVersion {
  readonly sequence: number;
  /** An encoded record (record.ts). The reader must not change its bytes. */
  readonly record: Bytes;
}

/**
 * An open file of a run. It counts its users (holders), and closes when the last one releases it. Every read checks
 * the bytes, and throws CORRUPTION with the name of the file if they are damaged.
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
  /** The position of the last read. Every read uses this object again, so that it creates no garbage. */
  readonly #pointer = new RowPointer(emptyBytes);
  #holders = 1;

  /**
   * Opens the file for one user (holder). `released` is called when the last user has released the file and the file is
   * closed. Throws CORRUPTION if it is not the file that MANIFEST describes.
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

  /** Adds a user (holder) of the file. The file stays open until each user has called `release`. */
  hold(): void {
    assert(this.#holders > 0, "a closed run is not held again");
    this.#holders++;
  }

  /** Removes a user (holder) of the file. Closes the file if no user is left. */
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

  /** Returns the newest version of the key at or below `sequence`. A CORRUPTION error also names the key. */
  get(key: Bytes, sequence: number, fillCache = true): StoredVersion | undefined {
    try {
      const version = this.#find(key, sequence, fillCache);
      // `isTombstoneRecord` throws if the record is damaged. Call it here, because only this code can name the file in
      // the error.
      if (version !== undefined) isTombstoneRecord(version.record);
      return version;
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
   * Returns a block of rows for a reader that will probably want the next blocks, too. It does not go into the cache.
   * Otherwise the many blocks of a scan would replace those that reads of single keys need.
   */
  rowsAhead(block: number, ahead: BlocksAhead): RowBlock {
    const cached = this.#cache?.get(this.file.number, block);
    return cached ?? this.#checkRows(block, ahead.read(this.#blocks, block, this.footer.dataBlocks));
  }

  /**
   * Returns the number of the first row in the block that is at or after the version of `key` with the number
   * `sequence`; the number of rows if there is none. The search uses `pointer` to read rows.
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
   * Returns the number of the block in which a search for the version of the key with the number `sequence` must begin.
   * That version, or the next older one, is in this block or is the first row of the next one. For a key outside of the
   * file's range this is the first or the last block. The search uses `pointer` to read rows.
   */
  blockOf(key: Bytes, sequence = Infinity, pointer = this.#pointer): number {
    if (compareBytes(key, this.file.smallest) < 0) return 0;
    if (compareBytes(key, this.file.largest) > 0) return this.footer.dataBlocks - 1;
    return this.#blockOf(key, sequence, pointer);
  }

  #blockOf(key: Bytes, sequence: number, pointer: RowPointer): number {
    let from = this.#index.blockOf(key);
    if (sequence === Infinity) return from;
    // A key with many versions is in many blocks. So search for the block, and read only a few of them.
    let to = this.#index.lastBlockOf(key);
    while (from < to) {
      const middle = (from + to) >>> 1;
      const block = this.rows(middle);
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

  /** Reads a block of any kind, and returns its payload after the check. */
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

  #find(key: Bytes, sequence: number, fillCache: boolean): StoredVersion | undefined {
    const pointer = this.#pointer;
    let at = this.#blockOf(key, sequence, pointer);
    let block = this.rows(at, fillCache);
    let row = this.lowerBound(block, pointer, key, sequence);
    if (row === block.count) {
      if (++at === this.footer.dataBlocks) return undefined;
      block = this.rows(at, fillCache);
      row = 0;
    }
    this.load(pointer, block, row);
    if (pointer.compareKey(key) !== 0 || pointer.sequence > sequence) return undefined;
    return { sequence: pointer.sequence, record: pointer.record() };
  }

  /**
   * Reads the footer, and checks that this is the file that MANIFEST describes. The checksums alone cannot show
   * this, because another file of the same size could be valid, too.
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
 * Returns the first 64 bytes of a key in a readable form: as text in quotes if they are printable, otherwise as
 * hexadecimal digits.
 */
export function printableKey(key: Bytes): string {
  const shown = key.subarray(0, keyBytesShown);
  const text = fromUtf8Strict(shown);
  const isText = text !== undefined && !/\p{C}/u.test(text);
  const more = key.length > keyBytesShown ? "..." : "";
  return isText ? `${JSON.stringify(text)}${more}` : `0x${toHex(shown)}${more}`;
}

const keyBytesShown = 64;

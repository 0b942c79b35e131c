/**
 * Reads blocks from a table file by parsing SQLite's file format directly, so that a read is one system call and no SQL. The
 * file is immutable and has one SQL table, with a row per block. It consists of 4096-byte pages, numbered from 1. The reader
 * needs only this part of the format (https://sqlite.org/fileformat.html), with fields written as name:type:
 *
 *     page 1    = the 100-byte file header, and the schema
 *     page 2    = the root of the B-tree: inner | leaf
 *     inner     = 0x05 unused:u8[2] cellCount:u16 unused:u8[3] lastChild:u32 cellOffsets:u16[cellCount]
 *     leaf      = 0x0D unused:u8[2] cellCount:u16 unused:u8[3] cellOffsets:u16[cellCount]
 *     innerCell = child:u32 lastRow:varint                 `child` and `lastChild` are page numbers
 *     leafCell  = payloadLength:varint row:varint payload [overflowPage:u32]
 *     payload   = headerLength:varint columnTypes:varint[2], then the block's bytes
 *
 * `lastRow` is the highest row number under `child`. `overflowPage` is present only if the payload continues on another
 * page. Byte 20 of the header says how many bytes are reserved at the end of each page: none in Bun's own SQLite, some in
 * Apple's. Numbers are big endian. All functions throw DecodeError for a corrupt file, but do not verify block checksums.
 */

import { fstatSync, openSync, readSync } from "node:fs";
import { type Bytes, copyRange } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import { codeOf } from "../error-code.ts";
import { PagedFile, PageReads } from "./page-reads.ts";
import { type FoundBlock, type MemoryFor, sqlitePageBytes } from "./tables.ts";

export const schema = "CREATE TABLE block (number INTEGER PRIMARY KEY, bytes BLOB NOT NULL) STRICT";

const schemaRow = `tableblockblock\u0002${schema}`;
const rootPage = 2;
const innerPage = 5;
const leafPage = 13;
const [innerHeaderBytes, leafHeaderBytes] = [12, 8];
/** The maximum depth of a table file's B-tree. No real table needs more, so a deeper tree is treated as corruption. */
const levelsMax = 5;
/** The most SQLite overflow pages to read in one system call. Small enough for the buffer to fit in the CPU cache. */
const overflowPagesMax = 32;
/** A scan that must wait for the disk fetches this many pages. */
const scanPages = 128;
/** A scan also reads this many pages before a leaf, because SQLite puts the overflow pages of its first block there. */
const leadingPages = 2;

/** Adjacent pages that were read together, and memory for the blocks in them. */
interface Extent {
  readonly first: number;
  readonly pages: Bytes;
  free: Bytes;
}

export class SqliteBlocks {
  readonly #file: PagedFile;
  readonly #reads: PageReads;
  readonly #pages: number;
  /** The bytes of a page without the reserved ones. */
  #usableBytes = sqlitePageBytes;
  /** The page numbers of the B-tree's leaves, in order. `#lastBlocks[i]` is the number of the last block in leaf `i`. */
  readonly #leaves: Uint32Array;
  readonly #lastBlocks: Uint32Array;

  /** Yields the blocks that are still readable in a corrupt file. Scans every page instead of trusting the B-tree. */
  static *salvage(path: string): IterableIterator<FoundBlock> {
    const file = new SqliteBlocks(path, new PageReads(), true);
    try {
      file.#usableBytes = file.#findUsableBytes();
      for (const { number, page, at } of file.#findCells()) {
        const bytes = ifReadable(() => file.#payload(new CellReader(file.#read(page), at), number));
        if (bytes !== undefined) yield { number, bytes };
      }
    } finally {
      file.close();
    }
  }

  /** Opens a table file, or throws. A repair sets `isDamaged` to open the file without reading the header and the B-tree. */
  constructor(path: string, reads: PageReads, isDamaged = false) {
    this.#file = new PagedFile(openSync(path, "r"));
    this.#reads = reads;
    const { mayWait } = reads;
    reads.mayWait = true;
    try {
      this.#pages = isDamaged
        ? Math.floor(fstatSync(this.#file.descriptor).size / sqlitePageBytes)
        : this.#checkFile();
      const { leaves, lastBlocks } = isDamaged ? { leaves: [], lastBlocks: [] } : this.#findLeaves();
      this.#leaves = Uint32Array.from(leaves);
      this.#lastBlocks = Uint32Array.from(lastBlocks);
    } catch (error) {
      this.close();
      throw error;
    } finally {
      reads.mayWait = mayWait;
    }
  }

  /** Returns between 1 and `most` consecutive blocks, starting with block `number`. */
  blocks(number: number, most: number, memoryFor?: MemoryFor): readonly Bytes[] {
    const leaf = this.#leafOf(number);
    const leaves = this.#leaves;
    const lastBlocks = this.#lastBlocks;
    const page = leaves[leaf]!;
    // Usually each block has its own page, and consecutive blocks are on consecutive pages. Count how many of the wanted
    // blocks are stored like this, so that a single read can fetch them all.
    let count = 1;
    while (
      count < most &&
      lastBlocks[leaf + count - 1] === number + count - 1 &&
      lastBlocks[leaf + count] === number + count &&
      leaves[leaf + count] === page + count
    )
      count++;
    const gathered = count === 1 && most > 1 ? this.#gather(leaf, number, most, memoryFor) : undefined;
    if (gathered !== undefined) return gathered;
    const bytes = this.#read(page, count, memoryFor, count === 1 ? 1 : scanPages);
    const first = leaf === 0 ? 0 : lastBlocks[leaf - 1]! + 1;
    if (count === 1) return [this.#block(bytes, number, first)];
    const blocks: Bytes[] = [];
    for (let at = 0; at < count; at++) {
      const leafBytes = bytes.subarray(at * sqlitePageBytes, (at + 1) * sqlitePageBytes);
      blocks.push(this.#block(leafBytes, number + at, at === 0 ? first : number + at));
    }
    return blocks;
  }

  close(): void {
    this.#file.close();
  }

  /** Reads blocks that share leaves or overflow, with one system call. Returns undefined if they lie too far apart. */
  #gather(leaf: number, number: number, most: number, memoryFor: MemoryFor = newMemory): Bytes[] | undefined {
    const [leaves, lastBlocks] = [this.#leaves, this.#lastBlocks];
    const first = Math.max(rootPage, leaves[leaf]! - leadingPages);
    const isNear = (at: number): boolean =>
      at < leaves.length && leaves[at]! > leaves[at - 1]! && leaves[at]! - first <= overflowPagesMax;
    let end = leaf;
    while (isNear(end + 1) && (end === leaf || lastBlocks[end]! < number + most)) end++;
    if (end === leaf || leaves[leaf]! < first) return undefined;
    const pages = this.#read(first, leaves[end]! - first, lendExtentMemory, scanPages);
    const extent = { first, pages, free: memoryFor(pages.length) };
    const blocks: Bytes[] = [];
    for (let at = leaf; at < end; at++) {
      const page = pagesIn(extent, leaves[at]!, 1)!;
      const firstBlock = at === 0 ? 0 : lastBlocks[at - 1]! + 1;
      while (blocks.length < most && number + blocks.length <= lastBlocks[at]!)
        blocks.push(this.#block(page, number + blocks.length, firstBlock, extent));
    }
    return blocks;
  }

  /** Returns the position in `#leaves` of the leaf page that holds block `number`. */
  #leafOf(number: number): number {
    const lastBlocks = this.#lastBlocks;
    // Fast path: usually each leaf holds one block, so block N is in leaf N.
    if (lastBlocks[number] === number) return number;
    let [from, to] = [0, lastBlocks.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (lastBlocks[middle]! < number) from = middle + 1;
      else to = middle;
    }
    if (from === lastBlocks.length) throw missing(number);
    return from;
  }

  /** Extracts block `number` from the leaf page `page`, whose first block has the number `first`. */
  #block(page: Bytes, number: number, first: number, extent?: Extent): Bytes {
    const cell = number - first;
    if (page[0] !== leafPage || cell >= readU16(page, 3)) throw missing(number);
    return this.#payload(new CellReader(page, readU16(page, leafHeaderBytes + 2 * cell)), number, extent);
  }

  #payload(cell: CellReader, number: number, extent?: Extent): Bytes {
    const payloadBytes = cell.varint();
    if (cell.varint() !== number) throw missing(number);
    const start = cell.at;
    const headerBytes = cell.varint();
    const [numberType, type] = [cell.varint(), cell.varint()];
    // In an SQLite record, the serial type of a BLOB is 12 + 2 * its length.
    if (numberType !== 0 || type < 12 || type % 2 !== 0)
      throw new DecodeError(`block ${number} is of another type`);
    const length = (type - 12) / 2;
    if (cell.at !== start + headerBytes || payloadBytes !== headerBytes + length)
      throw new DecodeError(`block ${number} has another length`);
    const inLeaf = bytesInLeaf(payloadBytes, this.#usableBytes);
    if (inLeaf < payloadBytes) return this.#longBlock(cell, length, start + inLeaf, extent);
    if (cell.at + length > this.#usableBytes) throw new DecodeError(`block ${number} leaves its page`);
    if (extent === undefined) return cell.page.subarray(cell.at, cell.at + length);
    const block = takeMemory(extent, length);
    copyRange(cell.page, cell.at, cell.at + length, block, 0);
    return block;
  }

  /** Assembles a block of `length` bytes that spills onto overflow pages. Its first part is page[at, end). */
  #longBlock({ page, at }: CellReader, length: number, end: number, extent: Extent | undefined): Bytes {
    if (length > this.#pages * sqlitePageBytes || end + 4 > this.#usableBytes)
      throw new DecodeError("a block is too long");
    // An overflow page begins with the number of the next one.
    const furtherBytes = this.#usableBytes - 4;
    const block = takeMemory(extent, length);
    block.set(page.subarray(at, end));
    let next = readU32(page, end);
    for (let filled = end - at; filled < length;) {
      // The overflow pages of a block nearly always follow each other in the file, so read several at once.
      const first = next;
      const count = Math.min(
        Math.ceil((length - filled) / furtherBytes),
        overflowPagesMax,
        this.#pages - first + 1,
      );
      const pages =
        pagesIn(extent, first, count) ??
        this.#read(
          first,
          Math.max(1, count),
          lendOverflowMemory,
          Math.ceil((length - filled) / furtherBytes),
        );
      for (let used = 0; used < count && next === first + used; used++, filled += furtherBytes) {
        const from = used * sqlitePageBytes + 4;
        next = readU32(pages, from - 4);
        copyRange(pages, from, from + Math.min(furtherBytes, length - filled), block, filled);
      }
    }
    return block;
  }

  /** Validates the file's size, SQLite header and schema. Returns the number of pages. */
  #checkFile(): number {
    const { size } = fstatSync(this.#file.descriptor);
    if (size < 2 * sqlitePageBytes || size % sqlitePageBytes !== 0)
      throw new DecodeError(`it has ${size} bytes`);
    const page = new Uint8Array(sqlitePageBytes);
    readSync(this.#file.descriptor, page, 0, sqlitePageBytes, 0);
    const text = Buffer.from(page.buffer).toString("latin1");
    if (!text.startsWith("SQLite format 3\0") || readU16(page, 16) !== sqlitePageBytes)
      throw new DecodeError("it is not a database");
    this.#usableBytes = sqlitePageBytes - page[20]!;
    if (readU32(page, 28) * sqlitePageBytes !== size)
      throw new DecodeError(`it has ${size} bytes instead of ${readU32(page, 28) * sqlitePageBytes}`);
    if (!text.includes(schemaRow)) throw new DecodeError("it has another table");
    return size / sqlitePageBytes;
  }

  /**
   * Finds the usable size of a page in a file whose header may be corrupted. SQLite fills a leaf from its end, so a row ends
   * there. The size that most leaves show wins, and the header only breaks a tie.
   */
  #findUsableBytes(): number {
    const header = new Uint8Array(21);
    ifReadable(() => readSync(this.#file.descriptor, header, 0, header.length, 0));
    const votes = new Map([[sqlitePageBytes - header[20]!, 0.5]]);
    for (let number = rootPage; number <= this.#pages; number++)
      for (const usable of ifReadable(() => usableSizesOf(this.#read(number))) ?? [])
        votes.set(usable, (votes.get(usable) ?? 0) + 1);
    return [...votes].sort((a, b) => b[1] - a[1])[0]![0];
  }

  /** Scans all pages that look like B-tree leaves. Returns the page and offset of each row, sorted by block number. */
  #findCells(): { number: number; page: number; at: number }[] {
    const cells = [];
    for (let page = rootPage; page <= this.#pages; page++) {
      const bytes = ifReadable(() => this.#read(page));
      if (bytes?.[0] !== leafPage) continue;
      const end = Math.min(sqlitePageBytes, leafHeaderBytes + 2 * readU16(bytes, 3));
      for (let offset = leafHeaderBytes; offset < end; offset += 2) {
        const at = readU16(bytes, offset);
        const cell = new CellReader(bytes, at);
        const [, number] = ifReadable(() => [cell.varint(), cell.varint()]) ?? [];
        if (number !== undefined) cells.push({ number, page, at });
      }
    }
    return cells.sort((a, b) => a.number - b.number);
  }

  #findLeaves(): Leaves {
    let level: Leaves = { leaves: [rootPage], lastBlocks: [noLastBlock] };
    for (let levels = 0; levels < levelsMax; levels++) {
      // If the first page at this depth is a leaf, all are, because all leaves of a B-tree have the same depth.
      if (this.#read(level.leaves[0]!)[0] === leafPage) return level;
      const below: Leaves = { leaves: [], lastBlocks: [] };
      for (const [at, number] of level.leaves.entries()) {
        this.#readInner(this.#read(number), level.lastBlocks[at]!, below);
        if (below.leaves.length > this.#pages) throw new DecodeError("its tree has too many pages");
      }
      level = below;
    }
    throw new DecodeError("its tree has too many levels");
  }

  /** Appends the child pages of an interior B-tree page to `below`. `last` is the highest block number under `page`. */
  #readInner(page: Bytes, last: number, below: Leaves): void {
    const cells = readU16(page, 3);
    if (page[0] !== innerPage || innerHeaderBytes + 2 * cells > sqlitePageBytes)
      throw new DecodeError("its tree has a page of another type");
    for (let at = 0; at < cells; at++) {
      const cell = new CellReader(page, readU16(page, innerHeaderBytes + 2 * at));
      below.leaves.push(cell.u32());
      below.lastBlocks.push(cell.varint());
    }
    below.leaves.push(readU32(page, 8));
    below.lastBlocks.push(last);
  }

  /** Reads `count` pages from `page` on. If they are not in the page cache, `wanted` pages are fetched, as read-ahead. */
  #read(page: number, count = 1, memoryFor: MemoryFor = newMemory, wanted = count): Bytes {
    if (page < rootPage || page + count - 1 > this.#pages) throw new DecodeError(`it has no page ${page}`);
    const bytes = memoryFor(count * sqlitePageBytes);
    const read = this.#reads.read(
      this.#file,
      bytes,
      page - 1,
      Math.max(count, Math.min(wanted, this.#pages - page + 1)),
    );
    if (read < bytes.length) throw new DecodeError(`it ends after ${read} bytes of page ${page}`);
    return bytes;
  }
}

/**
 * The pages at one depth of SQLite's B-tree, from left to right. Despite the name, they may be inner pages. `leaves[i]` is a
 * page number, and `lastBlocks[i]` is the highest block number in or below that page.
 */
interface Leaves {
  readonly leaves: number[];
  readonly lastBlocks: number[];
}

/**
 * The value in `lastBlocks` that means "no upper bound". It is used for the rightmost page at each depth of the B-tree,
 * because SQLite stores no highest block number for that page.
 */
const noLastBlock = 0xffff_ffff;

/** A cursor that decodes the integers in a cell (one entry of an SQLite B-tree page), from the offset `at` on. */
class CellReader {
  readonly page: Bytes;
  at: number;

  constructor(page: Bytes, at: number) {
    this.page = page;
    this.at = at;
  }

  u32(): number {
    this.at += 4;
    return readU32(this.page, this.at - 4);
  }

  varint(): number {
    let value = 0;
    for (let count = 0; count < 7 && this.at < sqlitePageBytes; count++) {
      const byte = this.page[this.at++]!;
      value = value * 128 + (byte & 0x7f);
      if (byte < 0x80) return value;
    }
    throw new DecodeError("a number in a page is too large");
  }
}

/** Returns how many bytes of a row's payload SQLite keeps in the leaf page. The rest is on overflow pages. */
function bytesInLeaf(payloadBytes: number, usableBytes: number): number {
  const most = usableBytes - 35;
  if (payloadBytes <= most) return payloadBytes;
  const least = Math.floor(((usableBytes - 12) * 32) / 255) - 23;
  const bytes = least + ((payloadBytes - least) % (usableBytes - 4));
  return bytes <= most ? bytes : least;
}

/** Returns the usable sizes with which the last row of a leaf ends where its page ends. None for another page. */
function usableSizesOf(page: Bytes): number[] {
  if (page[0] !== leafPage) return [];
  const cell = new CellReader(page, 0);
  const end = Math.min(sqlitePageBytes, leafHeaderBytes + 2 * readU16(page, 3));
  for (let offset = leafHeaderBytes; offset < end; offset += 2)
    cell.at = Math.max(cell.at, readU16(page, offset));
  const payloadBytes = cell.varint();
  cell.varint();
  const sizes: number[] = [];
  for (let usable = sqlitePageBytes; usable >= sqlitePageBytes - 255; usable--) {
    const inLeaf = bytesInLeaf(payloadBytes, usable);
    if (cell.at + inLeaf + (inLeaf < payloadBytes ? 4 : 0) === usable) sizes.push(usable);
  }
  return sizes;
}

function readU16(bytes: Bytes, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!;
}

function readU32(bytes: Bytes, at: number): number {
  return ((readU16(bytes, at) << 16) | readU16(bytes, at + 2)) >>> 0;
}

/** Returns the result of `read`; undefined if it fails on corrupt bytes or a bad sector. */
function ifReadable<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof DecodeError || codeOf(error) === "EIO") return undefined;
    throw error;
  }
}

function newMemory(bytes: number): Bytes {
  return new Uint8Array(bytes);
}

function pagesIn(extent: Extent | undefined, page: number, count: number): Bytes | undefined {
  if (extent === undefined || page < extent.first || count < 1) return undefined;
  const start = (page - extent.first) * sqlitePageBytes;
  const end = start + count * sqlitePageBytes;
  return end <= extent.pages.length ? extent.pages.subarray(start, end) : undefined;
}

function takeMemory(extent: Extent | undefined, bytes: number): Bytes {
  if (extent === undefined || extent.free.length < bytes) return newMemory(bytes);
  const { free } = extent;
  extent.free = free.subarray(bytes);
  return free.subarray(0, bytes);
}

/** Each call of the returned function gives the same memory. */
function scratchMemory(): MemoryFor {
  let memory: Bytes | undefined;
  return (bytes) => {
    memory ??= new Uint8Array(overflowPagesMax * sqlitePageBytes);
    return memory.subarray(0, bytes);
  };
}

const lendOverflowMemory = scratchMemory();
const lendExtentMemory = scratchMemory();

function missing(number: number): DecodeError {
  return new DecodeError(`block ${number} is missing`);
}

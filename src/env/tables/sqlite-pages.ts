/**
 * Writes a table file in SQLite's format, which sqlite-blocks.ts describes. Rows are only appended, so the tree is built
 * from its leaves. SQLite itself would make a system call for each page, which takes three times the CPU time.
 */
import { type Bytes, copyRange, toUtf8 } from "../../lib/bytes.ts";
import {
  bytesInLeaf,
  innerHeaderBytes,
  innerPage,
  leafHeaderBytes,
  leafPage,
  rootPage,
  schema,
  schemaRow,
} from "./sqlite-blocks.ts";
import { sqlitePageBytes } from "./tables.ts";

const pagesPerWrite = 32;
/** So many fit into an inner page, even with the longest row numbers. */
const childrenMax = 360;
/** SQLite keeps its locks at 1 GiB, and wants that page unused. */
const lockPage = 2 ** 30 / sqlitePageBytes + 1;
const fileHeaderBytes = 100;

interface Child {
  readonly page: number;
  readonly lastRow: number;
}

/** Turns blocks into pages. */
export class SqlitePages {
  readonly #write: (offset: number, bytes: Bytes) => void;
  /** The pages from `#firstUnwritten` to `#lastPage`. */
  readonly #unwritten = new Uint8Array(pagesPerWrite * sqlitePageBytes);
  #firstUnwritten = 1;
  #lastPage = rootPage;
  readonly #leaf = new TreePage(leafPage);
  /** The first leaf is the root, until a second one is needed. */
  #leafNumber = rootPage;
  readonly #leaves: Child[] = [];
  #rows = 0;

  /** `write` must not keep the bytes. */
  constructor(write: (offset: number, bytes: Bytes) => void) {
    this.#write = write;
  }

  add(block: Bytes): void {
    const type = 12 + 2 * block.length;
    const headerBytes = 2 + varintBytes(type);
    const payloadBytes = headerBytes + block.length;
    const inLeaf = bytesInLeaf(payloadBytes, sqlitePageBytes) - headerBytes;
    const overflow = inLeaf < block.length ? this.#addOverflow(block, inLeaf) : undefined;
    const cellBytes =
      varintBytes(payloadBytes) +
      varintBytes(this.#rows) +
      headerBytes +
      inLeaf +
      (overflow === undefined ? 0 : 4);
    if (!this.#leaf.hasRoomFor(cellBytes)) {
      if (this.#leafNumber === rootPage) this.#leafNumber = this.#newPage();
      this.#endLeaf();
      this.#leafNumber = this.#newPage();
    }
    const { bytes } = this.#leaf;
    let at = this.#leaf.addCell(cellBytes);
    for (const number of [payloadBytes, this.#rows++, headerBytes, 0, type])
      at = setVarint(bytes, at, number);
    copyRange(block, 0, inLeaf, bytes, at);
    if (overflow !== undefined) setU32(bytes, at + inLeaf, overflow);
  }

  finish(): void {
    this.#endLeaf();
    for (let level = this.#leaves; level.length > 1; ) level = this.#addParents(level);
    this.#put(1, firstPage(this.#lastPage));
    this.#flush();
  }

  /** Returns the first page of the chain that holds `block` from `start` on. */
  #addOverflow(block: Bytes, start: number): number {
    const first = pageAfter(this.#lastPage);
    for (let from = start; from < block.length; ) {
      const page = this.#newPage();
      const at = (page - this.#firstUnwritten) * sqlitePageBytes;
      const to = Math.min(block.length, from + sqlitePageBytes - 4);
      if (to < block.length) setU32(this.#unwritten, at, pageAfter(page));
      copyRange(block, from, to, this.#unwritten, at + 4);
      from = to;
    }
    return first;
  }

  #endLeaf(): void {
    this.#leaves.push({ page: this.#leafNumber, lastRow: this.#rows - 1 });
    this.#put(this.#leafNumber, this.#leaf.seal());
    this.#leaf.clear();
  }

  /** The parents get equal shares, because SQLite refuses one with a single child. */
  #addParents(level: readonly Child[]): Child[] {
    const count = Math.ceil(level.length / childrenMax);
    const startOf = (index: number): number => Math.floor((index * level.length) / count);
    return Array.from({ length: count }, (_, index) => {
      const children = level.slice(startOf(index), startOf(index + 1));
      const last = children.pop()!;
      const parent = new TreePage(innerPage);
      for (const { page, lastRow } of children) {
        const at = parent.addCell(4 + varintBytes(lastRow));
        setU32(parent.bytes, at, page);
        setVarint(parent.bytes, at + 4, lastRow);
      }
      setU32(parent.bytes, 8, last.page);
      const page = count === 1 ? rootPage : this.#newPage();
      this.#put(page, parent.seal());
      return { page, lastRow: last.lastRow };
    });
  }

  #newPage(): number {
    const page = pageAfter(this.#lastPage);
    if (page >= this.#firstUnwritten + pagesPerWrite) this.#flush();
    this.#lastPage = page;
    return page;
  }

  #put(page: number, bytes: Bytes): void {
    if (page < this.#firstUnwritten) this.#write((page - 1) * sqlitePageBytes, bytes);
    else this.#unwritten.set(bytes, (page - this.#firstUnwritten) * sqlitePageBytes);
  }

  #flush(): void {
    const start = (this.#firstUnwritten - 1) * sqlitePageBytes;
    this.#write(start, this.#unwritten.subarray(0, this.#lastPage * sqlitePageBytes - start));
    this.#unwritten.fill(0);
    this.#firstUnwritten = this.#lastPage + 1;
  }
}

/** A page of the B-tree. Its cells grow from the end towards their offsets. */
class TreePage {
  readonly bytes = new Uint8Array(sqlitePageBytes);
  readonly #type: number;
  readonly #start: number;
  readonly #offsetsStart: number;
  #count = 0;
  #cellsStart = sqlitePageBytes;

  constructor(type: number, start = 0) {
    this.#type = type;
    this.#start = start;
    this.#offsetsStart = start + (type === leafPage ? leafHeaderBytes : innerHeaderBytes);
  }

  hasRoomFor(cellBytes: number): boolean {
    return this.#offsetsStart + 2 * (this.#count + 1) + cellBytes <= this.#cellsStart;
  }

  /** Returns where the caller must write the cell. */
  addCell(cellBytes: number): number {
    this.#cellsStart -= cellBytes;
    setU16(this.bytes, this.#offsetsStart + 2 * this.#count++, this.#cellsStart);
    return this.#cellsStart;
  }

  seal(): Bytes {
    this.bytes[this.#start] = this.#type;
    setU16(this.bytes, this.#start + 3, this.#count);
    setU16(this.bytes, this.#start + 5, this.#cellsStart);
    return this.bytes;
  }

  clear(): void {
    this.bytes.fill(0);
    this.#count = 0;
    this.#cellsStart = sqlitePageBytes;
  }
}

function firstPage(pageCount: number): Bytes {
  const page = new TreePage(leafPage, fileHeaderBytes);
  const { bytes } = page;
  bytes.set(toUtf8("SQLite format 3\0"));
  setU16(bytes, 16, sqlitePageBytes);
  bytes.set([1, 1, 0, 64, 32, 32], 18); // No WAL, no reserved bytes, and three constants
  setU32(bytes, 28, pageCount);
  setU32(bytes, 44, 4); // The format of the schema
  setU32(bytes, 56, 1); // UTF-8
  for (const counter of [24, 40, 92]) setU32(bytes, counter, 1);
  // Row 1 has three texts of five letters, the root page in one byte, and the SQL.
  const headerBytes = 7;
  const payloadBytes = headerBytes + schemaRow.length;
  let at = page.addCell(2 + payloadBytes);
  for (const number of [payloadBytes, 1, headerBytes, 23, 23, 23, 1, 13 + 2 * schema.length])
    at = setVarint(bytes, at, number);
  bytes.set(toUtf8(schemaRow), at);
  return page.seal();
}

function pageAfter(page: number): number {
  return page + 1 === lockPage ? page + 2 : page + 1;
}

function varintBytes(number: number): number {
  let count = 1;
  for (let limit = 128; number >= limit; limit *= 128) count++;
  return count;
}

/** Returns the offset after the number. */
function setVarint(bytes: Bytes, start: number, number: number): number {
  const end = start + varintBytes(number);
  for (let at = end - 1, rest = number; at >= start; at--, rest = Math.floor(rest / 128))
    bytes[at] = (rest & 0x7f) | (at === end - 1 ? 0 : 0x80);
  return end;
}

function setU16(bytes: Bytes, at: number, number: number): void {
  bytes[at] = number >>> 8;
  bytes[at + 1] = number;
}

function setU32(bytes: Bytes, at: number, number: number): void {
  setU16(bytes, at, number >>> 16);
  setU16(bytes, at + 2, number);
}

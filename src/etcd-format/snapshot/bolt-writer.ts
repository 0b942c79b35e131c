/** Writes a bbolt file (see bolt-file.ts) from sorted rows. It holds one page for each level of a tree. */

import type { DiskFile } from "../../env/disk/disk.ts";
import { assert } from "../../lib/assert.ts";
import { type Bytes, compareBytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";
import { boltMagic } from "./bolt-file.ts";

const pageBytes = 4096;
/** The size of the head of a page, and also that of an element. */
const headBytes = 16;
const pageFlags = { branch: 1, leaf: 2, meta: 4, freeList: 16 } as const;
const freeListPage = 2;
/** So many revisions fill a branch. Longer keys make it span several pages. */
const childrenMax = 120;
/** A leaf with fewer rows grows over several pages, because each leaf leaves a part of its last page empty. */
const leafRowsMin = 16;
const leafBytesMax = 64 * 1024;
const writeBytesMin = 256 * 1024;

/** A row of a leaf, or with `page` a child of a branch. */
interface Element {
  readonly key: Bytes;
  readonly value: Bytes;
  readonly page?: number;
  readonly isBucket?: boolean;
}

export class BoltWriter {
  readonly #file: Pick<DiskFile, "write">;
  readonly #buckets: Element[] = [];
  #pages = freeListPage + 1;
  /** The newest pages, which are buffered here until they are written to the file. */
  readonly #unwritten = new ByteWriter();
  #leaf: Element[] = [];
  #leafBytes = headBytes;
  /** The pages that have no parent yet, by their height. */
  #orphans: Element[][] = [];

  constructor(file: Pick<DiskFile, "write">) {
    this.#file = file;
  }

  /** Adds a row to the bucket that the next `endBucket` names. The bytes must not change afterwards. */
  add(key: Bytes, value: Bytes): void {
    const last = this.#leaf.at(-1);
    assert(last === undefined || compareBytes(last.key, key) < 0, "the rows of a bucket come in order");
    const bytes = headBytes + key.length + value.length;
    const room = this.#leaf.length < leafRowsMin ? leafBytesMax : pagesFor(this.#leafBytes) * pageBytes;
    if (last !== undefined && this.#leafBytes + bytes > room) this.#endLeaf();
    this.#leaf.push({ key, value });
    this.#leafBytes += bytes;
  }

  endBucket(name: string): void {
    this.#endLeaf();
    let height = 0;
    for (; this.#orphans[height]!.length > 1; height++)
      this.#adopt(height + 1, this.#writeNode(pageFlags.branch, this.#orphans[height]!));
    const value = Buffer.alloc(16);
    value.writeUIntLE(this.#orphans[height]![0]!.page!, 0, 6);
    this.#buckets.push({ key: toUtf8(name), value, isBucket: true });
    this.#orphans = [];
  }

  /** Returns the size of the file, which the caller must sync. */
  finish(): number {
    const root = this.#writeNode(
      pageFlags.leaf,
      this.#buckets.sort((a, b) => compareBytes(a.key, b.key)),
    );
    this.#flush();
    this.#file.write(freeListPage * pageBytes, emptyPage(freeListPage, pageFlags.freeList));
    for (const id of [0, 1]) {
      const page = emptyPage(id, pageFlags.meta);
      const meta = page.subarray(headBytes);
      for (const [at, number] of [boltMagic, 2, pageBytes].entries()) meta.writeUInt32LE(number, 4 * at);
      for (const [at, number] of [root.page!, 0, freeListPage, this.#pages, id].entries())
        meta.writeUIntLE(number, 16 + 8 * at, 6);
      meta.writeBigUInt64LE(fnv1a(meta.subarray(0, 56)), 56);
      this.#file.write(id * pageBytes, page);
    }
    return this.#pages * pageBytes;
  }

  #endLeaf(): void {
    this.#adopt(0, this.#writeNode(pageFlags.leaf, this.#leaf));
    this.#leaf = [];
    this.#leafBytes = headBytes;
  }

  #adopt(height: number, child: Element): void {
    this.#orphans[height] ??= [];
    const orphans = this.#orphans[height];
    // Keep two children back for the last branch page: bbolt panics when it deletes below a branch page with a single child.
    if (orphans.push(child) === childrenMax + 2)
      this.#adopt(height + 1, this.#writeNode(pageFlags.branch, orphans.splice(0, childrenMax)));
  }

  /** Returns the element by which a parent names the new page. */
  #writeNode(flags: number, elements: readonly Element[]): Element {
    const id = this.#pages;
    let end = headBytes * (1 + elements.length);
    const pages = pagesFor(elements.reduce((sum, { key, value }) => sum + key.length + value.length, end));
    const start = this.#unwritten.skip(pages * pageBytes);
    const bytes = emptyPage(id, flags, Buffer.from(this.#unwritten.memory.buffer, start, pages * pageBytes));
    bytes.writeUInt16LE(elements.length, 10);
    let at = 0;
    for (const { key, value, page, isBucket = false } of elements) {
      at += headBytes;
      const fields =
        page === undefined
          ? [Number(isBucket), end - at, key.length, value.length]
          : [end - at, key.length, page];
      for (let field = 0; field < fields.length; field++)
        this.#unwritten.setU32(start + at + 4 * field, fields[field]!);
      bytes.set(key, end);
      bytes.set(value, end + key.length);
      end += key.length + value.length;
    }
    this.#pages += pages;
    if (this.#unwritten.length >= writeBytesMin) this.#flush();
    return { key: elements[0]?.key ?? emptyBytes, value: emptyBytes, page: id };
  }

  #flush(): void {
    this.#file.write(this.#pages * pageBytes - this.#unwritten.length, this.#unwritten.view());
    this.#unwritten.clear();
  }
}

function pagesFor(bytes: number): number {
  return Math.ceil(bytes / pageBytes);
}

function emptyPage(id: number, flags: number, page: Buffer = Buffer.alloc(pageBytes)): Buffer {
  page.writeUIntLE(id, 0, 6);
  page.writeUInt16LE(flags, 8);
  page.writeUInt32LE(page.length / pageBytes - 1, 12);
  return page;
}

function fnv1a(bytes: Bytes): bigint {
  return bytes.reduce(
    (hash, byte) => BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n),
    0xcbf2_9ce4_8422_2325n,
  );
}

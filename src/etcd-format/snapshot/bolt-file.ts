/**
 * Reads the B+ trees of a bbolt file. Numbers are little endian. Throws DecodeError for a corrupt file.
 *
 *     page   := id u64, flags u16, count u16, further pages u32, element*
 *     branch := position u32, keyBytes u32, page u64               flags 1; a position counts from its element
 *     leaf   := flags u32, position u32, keyBytes u32, valueBytes u32        flags 2
 *     meta   := magic u32, version u32, pageBytes u32, flags u32, bucket, free list u64, pages u64, transaction u64,
 *               FNV-1a u64
 *     bucket := root page u64, sequence u64, and the page itself if the root is 0
 */
import { Sha256 } from "../../env/crypto/sha-256.ts";
import type { DiskFile } from "../../env/disk/disk.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { DecodeError } from "../../lib/codec.ts";
import type { ExaminationProgress } from "../../lib/examination.ts";

export type ReadableFile = Pick<DiskFile, "size" | "read">;

/** A stretch of the file. */
export interface Extent {
  readonly at: number;
  readonly bytes: number;
}

export const boltMagic = 0xed0c_daed;
const headBytes = 16;
const hashStepBytes = 1024 * 1024;
const depthMax = 32;
/** A walk reads a node at once, up to this size. */
const nodeBytesMax = 256 * 1024;
const itemBytesMax = 64 * 1024 * 1024;

export function isBolt(file: ReadableFile): boolean {
  const head = file.read(headBytes, 4);
  return head.length === 4 && Buffer.from(head).readUInt32LE() === boltMagic;
}

/** Returns the SHA-256 of the bytes before `end`. Its progress counts on from `done`. */
export function* hashOfBolt(
  file: ReadableFile,
  end: number,
  done: number,
  total: number,
): Generator<ExaminationProgress, string> {
  const sha = new Sha256();
  for (let at = 0; at < end; at += hashStepBytes) {
    sha.update(file.read(at, Math.min(hashStepBytes, end - at)));
    yield { done: done + at, total };
  }
  return sha.digestHex();
}

export class BoltFile {
  readonly #file: ReadableFile;
  readonly #size: number;
  readonly #pageBytes: number;
  readonly #buckets = new Map<string, Extent>();
  /** The node that a walk has entered last. */
  #node: { readonly at: number; readonly bytes: Buffer } = { at: 0, bytes: Buffer.alloc(0) };

  constructor(file: ReadableFile) {
    this.#file = file;
    this.#size = file.size();
    this.#pageBytes = this.read({ at: headBytes + 8, bytes: 4 }).readUInt32LE();
    if (this.#pageBytes < 512) throw new DecodeError("its pages are too small");
    const [first, second] = [0, this.#pageBytes].map((at) =>
      this.read({ at: at + headBytes, bytes: 56 }),
    ) as [Buffer, Buffer];
    const meta = second.readBigUInt64LE(48) > first.readBigUInt64LE(48) ? second : first;
    if (meta.readUInt32LE() !== boltMagic || meta.readUInt32LE(4) !== 2)
      throw new DecodeError("it is no bbolt file of version 2");
    for (const [name, place] of this.#walk(this.#page(meta.readBigUInt64LE(16)), new Set(), 0))
      this.#buckets.set(name.toString(), place);
  }

  read({ at, bytes }: Extent): Buffer {
    const start = at - this.#node.at;
    if (start >= 0 && start + bytes <= this.#node.bytes.length)
      return this.#node.bytes.subarray(start, start + bytes);
    const found = bytes <= itemBytesMax && at + bytes <= this.#size ? this.#file.read(at, bytes) : undefined;
    if (found?.length !== bytes) throw new DecodeError("it points beyond its end");
    return found instanceof Buffer ? found : Buffer.from(found.buffer, found.byteOffset, bytes);
  }

  has(bucket: string): boolean {
    return this.#buckets.has(bucket);
  }

  /** Yields the keys of a bucket in order, each with the place of its value. Most keys before `start` are left out. */
  *entries(bucket: string, start?: Bytes): Generator<readonly [Buffer, Extent]> {
    const place = this.#buckets.get(bucket);
    if (place === undefined) return;
    const root = this.read({ at: place.at, bytes: 8 }).readBigUInt64LE();
    let last: Bytes | undefined;
    for (const entry of this.#walk(
      root === 0n ? place.at + headBytes : this.#page(root),
      new Set(),
      0,
      start,
    )) {
      if (last !== undefined && Buffer.compare(last, entry[0]) >= 0)
        throw new DecodeError("its keys are out of order");
      last = entry[0];
      yield entry;
    }
  }

  #page(id: bigint): number {
    return Number(id) * this.#pageBytes;
  }

  /** Returns the beginning of a node. Neighbours mostly have the same size, so one read usually gets the whole. */
  #enter(at: number): Buffer {
    const read = (bytes: number): Buffer =>
      this.read({ at, bytes: Math.max(headBytes, Math.min(bytes, nodeBytesMax, this.#size - at)) });
    const guessed = read(this.#node.bytes.length);
    const wanted = Math.min(nodeBytesMax, (1 + guessed.readUInt32LE(12)) * this.#pageBytes);
    this.#node = { at, bytes: wanted <= guessed.length ? guessed.subarray(0, wanted) : read(wanted) };
    return this.#node.bytes;
  }

  *#walk(
    page: number,
    seen: Set<number>,
    depth: number,
    start?: Bytes,
  ): Generator<readonly [Buffer, Extent]> {
    if (seen.has(page) || depth > depthMax) throw new DecodeError("its pages form a cycle");
    seen.add(page);
    const head = this.#enter(page);
    const [flags, count] = [head.readUInt16LE(8), head.readUInt16LE(10)];
    if (flags !== 1 && flags !== 2) throw new DecodeError("a page is neither a branch nor a leaf");
    const elements = this.read({ at: page + headBytes, bytes: 16 * count });
    let end = 0;
    for (let offset = 0; offset < elements.length; offset += 16) {
      if (flags === 1) {
        const next = offset + 16;
        if (start !== undefined && next < elements.length) {
          const at = page + headBytes + next + elements.readUInt32LE(next);
          if (Buffer.compare(this.read({ at, bytes: elements.readUInt32LE(next + 4) }), start) <= 0) continue;
        }
        yield* this.#walk(this.#page(elements.readBigUInt64LE(offset + 8)), seen, depth + 1, start);
        continue;
      }
      const key = {
        at: page + headBytes + offset + elements.readUInt32LE(offset + 4),
        bytes: elements.readUInt32LE(offset + 8),
      };
      const value = { at: key.at + key.bytes, bytes: elements.readUInt32LE(offset + 12) };
      if (key.at < end) throw new DecodeError("the rows of a page overlap");
      end = value.at + value.bytes;
      yield [this.read(key), value];
    }
  }
}

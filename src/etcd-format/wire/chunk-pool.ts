/** Buffers for large responses. A fresh one costs a page fault for every 4 KiB, which is more than filling it. */
import type { Bytes } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";

export const chunkBytes = 128 * 1024;
/** The budget counts the size of a part, so a smaller part must not keep a whole chunk. */
export const pooledBytesMin = chunkBytes / 4;
const freeBytesMax = 16 * 1024 * 1024;

/** The unused buffers, by their capacity, which is a power of two. */
const free = new Map<number, ByteWriter[]>();
let freeBytes = 0;
const lent = new WeakMap<Bytes, ByteWriter>();

/** Returns an empty writer with room for `bytes`, and for at least `chunkBytes`. */
export function takeChunk(bytes: number): ByteWriter {
  const capacity = Math.max(chunkBytes, 2 ** (32 - Math.clz32(bytes - 1)));
  const writer = free.get(capacity)?.pop();
  if (writer !== undefined) freeBytes -= capacity;
  return writer ?? new ByteWriter(capacity);
}

/** Returns what was written. The writer must not be used any more. */
export function sealChunk(writer: ByteWriter): Bytes {
  const isSmall = writer.length < pooledBytesMin;
  const part = isSmall ? writer.copy() : writer.view();
  if (isSmall) giveBack(writer);
  else lent.set(part, writer);
  return part;
}

export function isPooled(part: Bytes): boolean {
  return part.length >= pooledBytesMin && lent.has(part);
}

/** Takes any part that nobody reads any more. One that is never released is left to the garbage collector. */
export function releaseChunk(part: Bytes): void {
  const writer = lent.get(part);
  if (lent.delete(part)) giveBack(writer!);
}

function giveBack(writer: ByteWriter): void {
  const { capacity } = writer;
  if (capacity > freeBytesMax / 4) return;
  // Start anew, so that sizes which nobody needs any more do not keep the pool full.
  if (freeBytes + capacity > freeBytesMax) {
    if (free.get(capacity)?.length) return;
    free.clear();
    freeBytes = 0;
  }
  writer.clear();
  freeBytes += capacity;
  if (free.get(capacity)?.push(writer) === undefined) free.set(capacity, [writer]);
}

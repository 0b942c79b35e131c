/** Buffers for large responses. A fresh one costs a page fault for every 4 KiB, which is more than filling it. */
import type { Bytes } from "../../lib/bytes.ts";
import { ByteWriter } from "../../lib/codec.ts";

export const chunkBytes = 128 * 1024;
const freeMax = 64;

const free: ByteWriter[] = [];
const lent = new WeakMap<Bytes, ByteWriter>();

/** Returns an empty writer with room for `chunkBytes`. */
export function takeChunk(): ByteWriter {
  return free.pop() ?? new ByteWriter(chunkBytes);
}

/** Returns what was written. The writer must not be used any more. */
export function sealChunk(writer: ByteWriter): Bytes {
  // The budget counts the size of a part, so a small one must not keep a whole chunk.
  const isSmall = writer.length < chunkBytes / 4;
  const part = isSmall ? writer.copy() : writer.view();
  if (isSmall) giveBack(writer);
  else lent.set(part, writer);
  return part;
}

export function isPooled(part: Bytes): boolean {
  return part.length >= chunkBytes / 4 && lent.has(part);
}

/** Takes any part that nobody reads any more. One that is never released is left to the garbage collector. */
export function releaseChunk(part: Bytes): void {
  const writer = lent.get(part);
  if (lent.delete(part)) giveBack(writer!);
}

function giveBack(writer: ByteWriter): void {
  writer.clear();
  if (free.length < freeMax && writer.capacity === chunkBytes) free.push(writer);
}

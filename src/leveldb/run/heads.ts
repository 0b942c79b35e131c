/**
 * A **head** is a row without its value. A section with large values repeats all its rows as heads, in blocks of their own
 * with an index of their own. Reads that need only keys and revisions use these blocks, and so read no values.
 *
 *     head = a row (block.ts) whose record (record.ts) has the length of the value, as a varint, in place of the value
 */
import type { Bytes } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { ShownRow } from "../read/shown-row.ts";
import { isTombstoneAt, valueStart } from "../record.ts";
import { BlockBuilder } from "./block-builder.ts";
import { defaultLayout } from "./table-layout.ts";

/** Up to this size, a block holds so many rows that heads would save little. */
const smallValueBytesMax = 512;
/** A file gets no heads if they would take more than this many times the bytes of the large values that they spare. */
const headsPerLargeByteMax = 4;
/**
 * Heads are collected in memory. A file ends when they reach `headsBytesFull`. But all versions of a key are in one file,
 * so a section gets no heads if they reach `headsBytesMax`.
 */
const headsBytesFull = 6 * 1024 * 1024;
const headsBytesMax = 8 * 1024 * 1024;
/** The most that the numbers of a head take. */
const numbersBytesMax = 32;

/** Collects the heads of a file while its rows are written. */
export class HeadsBuilder {
  /**
   * The heads so far, each as `sequence keyLength length key header [valueLength]`. Most files need none, so blocks are made
   * only at the end. Undefined once they have become too large.
   */
  #heads: ByteWriter | undefined = new ByteWriter(4096);
  #largeBytes = 0;

  /** `mayBeLarge` is false for a row that nobody reads without its value. */
  add(
    bytes: Bytes,
    keyStart: number,
    keyEnd: number,
    recordEnd: number,
    sequence: number,
    mayBeLarge: boolean,
  ): void {
    const heads = this.#heads;
    if (heads === undefined) return;
    const isTombstone = isTombstoneAt(bytes, keyEnd);
    const headerEnd = isTombstone ? recordEnd : valueStart(bytes, keyEnd);
    if (heads.length + numbersBytesMax + headerEnd - keyStart > headsBytesMax) {
      this.#heads = undefined;
      return;
    }
    const valueBytes = recordEnd - headerEnd;
    if (mayBeLarge && valueBytes > smallValueBytesMax) this.#largeBytes += valueBytes;
    heads.varint(sequence);
    heads.varint(keyEnd - keyStart);
    heads.bytesBetween(bytes, keyStart, headerEnd);
    if (!isTombstone) heads.varint(valueBytes);
  }

  get isWorthIt(): boolean {
    if (this.#heads === undefined) return false;
    return this.#largeBytes > 0 && this.#heads.length <= headsPerLargeByteMax * this.#largeBytes;
  }

  /** Whether the file should end, so that it keeps its heads. */
  get isFull(): boolean {
    return this.#heads !== undefined && this.#heads.length >= headsBytesFull && this.isWorthIt;
  }

  /** Hands the blocks to `sink`, and returns their index. */
  finish(sink: (block: Bytes, end: number) => void): Bytes {
    const builder = new BlockBuilder(defaultLayout, sink);
    const reader = new ByteReader(this.#heads!.view());
    while (reader.remaining > 0) {
      const [sequence, keyLength, length] = [reader.varint(), reader.varint(), reader.varint()];
      const start = reader.source.length - reader.remaining;
      reader.raw(length);
      if (!isTombstoneAt(reader.source, start + keyLength)) reader.varint();
      builder.add(reader.source, start, start + keyLength, reader.source.length - reader.remaining, sequence);
    }
    return builder.finish();
  }
}

/** Corrects `row` after `readStored` has read a head into it: the value is empty, and `valueBytes` is its true length. */
export function readHead(bytes: Bytes, row: ShownRow): void {
  if (row.isDeleted) return;
  let [length, scale] = [0, 1];
  for (let at = row.valueStart; at < row.valueEnd; at++, scale *= 128) length += (bytes[at]! & 0x7f) * scale;
  if (scale === 1 || !Number.isSafeInteger(length))
    throw new DecodeError("a row's header lacks the length of its value");
  row.valueBytes = length;
  row.valueEnd = row.valueStart;
}

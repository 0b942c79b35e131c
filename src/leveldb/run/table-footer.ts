/**
 * The footer is the last block of a table file. It summarizes the file's content, in this format:
 *
 *     footer = magic[8] format:u16 rows:varint keys:varint dataBlocks:varint sequenceMin:varint sequenceMax:varint
 *              contentBytes:varint smallest:bytes largest:bytes chain:u32 sample [split]
 *     magic  = "kvraftRN"
 *     format = 2 in a split file (split.ts), else 1
 *     chain  = CRC-32 of the checksums of all blocks before, in order, 4 bytes each, seeded with 0x72756e73
 *     sample = count:varint (hash:u32 bytes:varint)[count]
 *
 * - `rows`, `keys` and `dataBlocks` are counts.
 * - `contentBytes` is the size of all keys and records.
 * - `smallest` and `largest` are the first and the last key.
 * - `chain` detects a block that comes from an older file with the same file number. The block's own checksum would not
 *   reveal that.
 * - `sample` lists some keys with their sizes, to estimate how much garbage the store has (key-sample.ts).
 *
 * Example: file 1 contains only the row of the example in block.ts. This is its footer, followed by the footer block's
 * checksum:
 *
 *     6B 76 72 61 66 74 52 4E  01 00  01 01 01 07 07 03  01 6B 01 6B  92 DC 44 5E  00  DD 35 46 1E
 */

import { type Bytes, equalBytes, toUtf8 } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { TableFile } from "../manifest.ts";
import { decodeSample, encodeSample, type KeySample } from "./key-sample.ts";
import { decodeSplit, encodeSplit, type FileSplit } from "./split.ts";

export interface TableFooter {
  readonly rows: number;
  readonly keys: number;
  readonly dataBlocks: number;
  readonly sequenceMin: number;
  readonly sequenceMax: number;
  readonly contentBytes: number;
  readonly smallest: Bytes;
  readonly largest: Bytes;
  readonly chain: number;
  readonly sample: KeySample;
  readonly split?: FileSplit;
}

export const chainSeed = 0x72756e73;
/** Number of blocks after the blocks of rows in a file without an appendix: filter, index and footer. */
export const metaBlocks = 3;

/** Returns how many blocks of rows a file has. */
export function dataBlocksOf({ blocks, headBlocks, splitBlocks = 0 }: TableFile): number {
  return blocks - metaBlocks - splitBlocks - (headBlocks === undefined ? 0 : headBlocks + 1);
}

const magic = toUtf8("kvraftRN");
const plainFormat = 1;
const splitFormat = 2;

export function encodeFooter(footer: TableFooter): Bytes {
  const writer = new ByteWriter(512);
  writer.raw(magic);
  writer.u16(footer.split === undefined ? plainFormat : splitFormat);
  writer.varint(footer.rows);
  writer.varint(footer.keys);
  writer.varint(footer.dataBlocks);
  writer.varint(footer.sequenceMin);
  writer.varint(footer.sequenceMax);
  writer.varint(footer.contentBytes);
  writer.bytes(footer.smallest);
  writer.bytes(footer.largest);
  writer.u32(footer.chain);
  encodeSample(writer, footer.sample);
  if (footer.split !== undefined) encodeSplit(writer, footer.split);
  return writer.take();
}

/** Decodes a footer. `smallest` and `largest` share memory with `payload`. Throws DecodeError for an invalid footer. */
export function decodeFooter(payload: Bytes): TableFooter {
  const reader = new ByteReader(payload);
  if (!equalBytes(reader.raw(magic.length), magic))
    throw new DecodeError("its footer does not begin with the right bytes");
  const format = reader.u16();
  if (format !== plainFormat && format !== splitFormat)
    throw new DecodeError(
      `its footer has format ${format}, but this kvraft reads ${plainFormat} and ${splitFormat}`,
    );
  const footer = {
    rows: reader.varint(),
    keys: reader.varint(),
    dataBlocks: reader.varint(),
    sequenceMin: reader.varint(),
    sequenceMax: reader.varint(),
    contentBytes: reader.varint(),
    smallest: reader.bytes(),
    largest: reader.bytes(),
    chain: reader.u32(),
    sample: decodeSample(reader),
  };
  const split = format === splitFormat ? decodeSplit(reader, footer.dataBlocks) : undefined;
  reader.end();
  return { ...footer, ...(split && { split }) };
}

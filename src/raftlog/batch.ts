/**
 * The disk format of a batch, which is one write to the Raft log: a fixed-size header, then records (records.ts).
 * lib/codec.ts defines the types, such as u53.
 *
 *     batch      = header payload
 *     header     = magic format flags number length link payloadCrc headerCrc      32 bytes
 *     magic      = 4 bytes D7 6B 67 72
 *     format     = u16, 1
 *     flags      = u16, 0
 *     number     = u53, the number of the previous batch plus 1 (the first batch of a segment may skip some: segment.ts)
 *     length     = u32, bytes of the payload, at most 64 MiB
 *     link       = u32, the headerCrc of the previous batch; 0 in the first batch of a log
 *     payloadCrc = u32, CRC-32 of the payload
 *     headerCrc  = u32, CRC-32 of the 28 bytes before it
 *
 * The checksums form a chain: headerCrc covers payloadCrc and link, so the last headerCrc depends on every batch.
 *
 * Both checksums start from a seed that is made of the cluster id and the node id. A client may store a value that
 * contains a copy of another node's log. Because of the seed, those bytes do not look like a batch of this log.
 *
 * Example: the first batch of a new log of cluster 00000000000000c1 and node 00000000000000a1. It contains the hard
 * state {term 0, no vote, commit 0}.
 *
 *     D7 6B 67 72   01 00   00 00   01 00 00 00 00 00 00 00   magic, format 1, flags, number 1
 *     04 00 00 00   00 00 00 00   EB 57 C2 12   44 26 8F D9   length 4, link 0, payloadCrc, headerCrc
 *     01 00 00 00                                             hard state, term 0, no vote, commit 0
 */
import { assert } from "../lib/assert.ts";
import { type Bytes, toHex } from "../lib/bytes.ts";
import { crc32 } from "../lib/checksum.ts";
import { ByteReader, ByteWriter, readU32 } from "../lib/codec.ts";
import type { LogOwner } from "./log-options.ts";

export const batchHeaderBytes = 32;
export const batchFormat = 1;
/**
 * The largest payload of a batch, in bytes. A reader checks the length in a header against this limit before it reads
 * the payload.
 */
export const payloadBytesMax = 64 * 1024 * 1024;

const magic = new Uint8Array([0xd7, 0x6b, 0x67, 0x72]);
const magicNumber = readU32(magic, 0);
const checkedBytes = batchHeaderBytes - 4;

export interface BatchHeader {
  readonly format: number;
  readonly number: number;
  readonly payloadBytes: number;
  readonly link: number;
  readonly payloadCrc: number;
  /** The header's checksum. The next batch stores it as `link`, which chains the batches together. */
  readonly headerCrc: number;
}

/** Derives the CRC seed from the cluster id and node id, so that a batch from another node's log fails its checksum. */
export function batchSeed(owner: LogOwner): number {
  const writer = new ByteWriter(16);
  writer.id(owner.clusterId);
  writer.id(owner.nodeId);
  return crc32(writer.view(), magicNumber);
}

export function payloadCrc(payload: Bytes, seed: number): number {
  return crc32(payload, seed);
}

/**
 * Completes a batch by filling in its header at offset `at`. All bytes after the header are the payload. Returns the
 * header's checksum, which the next batch must store as its `link`.
 */
export function sealBatch(
  writer: ByteWriter,
  at: number,
  number: number,
  link: number,
  seed: number,
): number {
  const payloadBytes = writer.length - at - batchHeaderBytes;
  assert(payloadBytes >= 0 && payloadBytes <= payloadBytesMax, "a batch's payload stays below its bound");
  const bytes = writer.view();
  writer.setU32(at, magicNumber);
  writer.setU32(at + 4, batchFormat);
  writer.setU32(at + 8, number % 0x1_0000_0000);
  writer.setU32(at + 12, Math.floor(number / 0x1_0000_0000));
  writer.setU32(at + 16, payloadBytes);
  writer.setU32(at + 20, link);
  writer.setU32(at + 24, payloadCrc(bytes.subarray(at + batchHeaderBytes), seed));
  const headerCrc = crc32(bytes.subarray(at, at + checkedBytes), seed);
  writer.setU32(at + checkedBytes, headerCrc);
  return headerCrc;
}

/**
 * Returns the batch header at offset `at`, or undefined when these bytes are not a valid header. `seed` is the initial value
 * for the checksum, which `batchSeed` computes from the cluster id and the node id.
 */
export function readBatchHeader(bytes: Bytes, at: number, seed: number): BatchHeader | undefined {
  if (at + batchHeaderBytes > bytes.length) return undefined;
  if (readU32(bytes, at) !== magicNumber) return undefined;
  const headerCrc = readU32(bytes, at + checkedBytes);
  if (crc32(bytes.subarray(at, at + checkedBytes), seed) !== headerCrc) return undefined;
  const reader = new ByteReader(bytes, at + 4);
  const format = reader.u16();
  reader.u16();
  const low = reader.u32();
  const high = reader.u32();
  if (high > 0x1f_ffff) return undefined;
  const number = high * 0x1_0000_0000 + low;
  return {
    format,
    number,
    payloadBytes: reader.u32(),
    link: reader.u32(),
    payloadCrc: reader.u32(),
    headerCrc,
  };
}

/** Returns the first offset at or after `from` that holds the magic number of a batch header, or -1. */
export function findMagic(bytes: Bytes, from: number): number {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf(magic, from);
}

/** Describes the bytes that were found where a header was expected. Used in error messages. */
export function describeBytes(bytes: Bytes): string {
  return bytes.length === 0 ? "the end of the file" : `the bytes ${toHex(bytes.subarray(0, 8))}`;
}

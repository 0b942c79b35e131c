import type { DiskFile } from "../env/disk/disk.ts";
import type { Bytes } from "../lib/bytes.ts";
import { emptyBytes } from "../lib/bytes.ts";
import {
  type BatchHeader,
  batchFormat,
  batchHeaderBytes,
  describeBytes,
  findMagic,
  payloadBytesMax,
  payloadCrc,
  readBatchHeader,
} from "./batch.ts";
import { formatError } from "./segment.ts";

/**
 * Iterates over the batches (checksummed writes) in one log file. Buffers `chunkBytes` or one batch, whichever is larger.
 * Safe on corrupt files: it trusts a length only after the header's checksum matched, and never reads past `limit`.
 */
export class BatchReader {
  /**
   * The header at `offset`, or undefined when there is no valid header. A header can be valid although the payload
   * after it is corrupt.
   */
  header: BatchHeader | undefined;
  /** The payload of the current batch. It stays valid after later calls of `next`. */
  payload: Bytes = emptyBytes;
  /** The offset of the batch that `next` found. After `next` returned false, the offset where it found no valid batch. */
  offset: number;
  /** After `next` returned false: what is wrong with the bytes at `offset`. */
  problem = "";

  readonly #file: DiskFile;
  readonly #path: string;
  readonly #limit: number;
  readonly #seed: number;
  readonly #chunkBytes: number;
  #nextOffset: number;
  #chunk: Bytes = emptyBytes;
  #chunkOffset = 0;

  constructor(file: DiskFile, path: string, from: number, limit: number, seed: number, chunkBytes: number) {
    this.#file = file;
    this.#path = path;
    this.#limit = limit;
    this.#seed = seed;
    this.#chunkBytes = chunkBytes;
    this.offset = from;
    this.#nextOffset = from;
  }

  /** Moves to the next batch. Returns false when the next bytes are not a complete and valid batch. */
  next(): boolean {
    this.offset = this.#nextOffset;
    this.header = undefined;
    let at = this.#load(this.offset, batchHeaderBytes);
    const header = readBatchHeader(this.#chunk, at, this.#seed);
    if (header === undefined) {
      this.problem = `no batch's header but ${describeBytes(this.#chunk.subarray(at))}`;
      return false;
    }
    this.header = header;
    if (header.format !== batchFormat)
      throw formatError(
        this.#path,
        `batches of format ${header.format} at byte ${this.offset}`,
        `format ${batchFormat}`,
      );
    const bytes = batchHeaderBytes + header.payloadBytes;
    if (header.payloadBytes > payloadBytesMax || this.offset + bytes > this.#limit) {
      this.problem = `a batch of ${bytes} bytes where ${this.#limit - this.offset} are left`;
      return false;
    }
    at = this.#load(this.offset, bytes);
    this.payload = this.#chunk.subarray(at + batchHeaderBytes, at + bytes);
    if (payloadCrc(this.payload, this.#seed) !== header.payloadCrc) {
      this.problem = "a batch whose checksum is wrong";
      return false;
    }
    this.#nextOffset = this.offset + bytes;
    return true;
  }

  /**
   * Makes sure that `#chunk` holds `length` bytes of the file from `offset` on (fewer at the end of the file). Returns
   * their position in `#chunk`.
   */
  #load(offset: number, length: number): number {
    const wanted = Math.min(length, this.#limit - offset);
    const at = offset - this.#chunkOffset;
    if (at >= 0 && at + wanted <= this.#chunk.length) return at;
    this.#chunk = this.#file.read(offset, Math.min(Math.max(length, this.#chunkBytes), this.#limit - offset));
    this.#chunkOffset = offset;
    return 0;
  }
}

const scanBytes = 1024 * 1024;
const zeros = new Uint8Array(scanBytes);

/** Returns the offset after the last byte in [from, limit) that is not zero, or `from` when all bytes are zero. */
export function endOfContent(file: DiskFile, from: number, limit: number): number {
  let end = from;
  for (let offset = from; offset < limit; offset += scanBytes) {
    const bytes = file.read(offset, Math.min(scanBytes, limit - offset));
    if (Buffer.compare(bytes, zeros.subarray(0, bytes.length)) === 0) continue;
    let last = bytes.length - 1;
    while (bytes[last] === 0) last--;
    end = offset + last + 1;
  }
  return end;
}

/**
 * Returns the first valid batch header in [from, limit) whose batch number is at least `numberMin`. The header may
 * begin at any byte.
 */
export function findBatch(
  file: DiskFile,
  from: number,
  limit: number,
  seed: number,
  numberMin: number,
): { offset: number; number: number } | undefined {
  // Overlap the reads by `batchHeaderBytes` - 1 bytes, so that a header that straddles two reads is still found.
  for (let offset = from; offset < limit; offset += scanBytes - batchHeaderBytes + 1) {
    const bytes = file.read(offset, Math.min(scanBytes, limit - offset));
    for (let at = findMagic(bytes, 0); at >= 0; at = findMagic(bytes, at + 1)) {
      const header = readBatchHeader(bytes, at, seed);
      if (header !== undefined && header.number >= numberMin)
        return { offset: offset + at, number: header.number };
    }
  }
  return undefined;
}

/**
 * The format of the blocks in a table file. Every block ends with a checksum. The payload of a data block holds rows. Below,
 * `file` is the file's number, and `block` in the seed is the block's position in the file:
 *
 *     block    = payload checksum:u32
 *     checksum = CRC-32 of payload, seeded with (file + 1) * 0x9e3779b1 ^ (block + 1) * 0x85ebca6b  (mod 2^32)
 *     payload of rows = row[count] offset:u32[count] count:u32
 *     row      = sequence:varint keyLength:varint recordLength:varint key record
 *
 * A record is a value with its metadata, or a deletion (record.ts). Rows ascend by key, and the newest version of a key
 * comes first. Each `offset` is the start of a row in the payload. Because of its seed, the checksum also detects an intact
 * block that is in the wrong file or position.
 *
 * Example: the key "k" at sequence 7 with the record `01 03`, alone in block 0 of file 1:
 *
 *     07 01 02 6B 01 03  00 00 00 00  01 00 00 00  8E F5 C5 6A
 */
import { type Bytes, compareRange, compareRanges } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { DecodeError, readU32 } from "../../lib/codec.ts";

export const checksumBytes = 4;
export const offsetBytes = 4;
/** Size of the row count at the end of a block's payload, in bytes. */
export const rowsTrailerBytes = 4;

/** Writes the checksum after the payload, which ends at `end`. Returns the checksum. */
export function sealBlock(bytes: Bytes, end: number, file: number, block: number): number {
  const checksum = crc32(bytes.subarray(0, end), seedOf(file, block));
  writeU32(bytes, end, checksum);
  return checksum;
}

/**
 * The CRC-32 residue: the CRC-32 of any data followed by its own checksum is always this number, whatever the seed. So a
 * block is intact if the CRC-32 of the whole block, including its checksum, equals this number.
 */
const residue = 0x2144df1c;

/** Verifies a block's checksum. Throws DecodeError if the block is corrupt or belongs to another file or position. */
export function checkBlock(bytes: Bytes, file: number, block: number): void {
  if (bytes.length < checksumBytes) throw new DecodeError(`block ${block} has ${bytes.length} bytes`);
  if (!hasRightChecksum(bytes, file, block))
    throw new DecodeError(`the checksum of block ${block} does not match`);
}

export function hasRightChecksum(bytes: Bytes, file: number, block: number): boolean {
  return bytes.length >= checksumBytes && crc32(bytes, seedOf(file, block)) === residue;
}

/** Returns the checksum seed for the blocks between the first index and the footer, so that a repair takes none for rows. */
export function seedOfAppendix(file: number): number {
  return ~file;
}

/** Verifies a block's checksum as `checkBlock` does, and returns its payload without copying it. */
export function openBlock(bytes: Bytes, file: number, block: number): Bytes {
  checkBlock(bytes, file, block);
  return bytes.subarray(0, bytes.length - checksumBytes);
}

function seedOf(file: number, block: number): number {
  return (Math.imul(file + 1, 0x9e3779b1) ^ Math.imul(block + 1, 0x85ebca6b)) >>> 0;
}

export function writeU32(bytes: Bytes, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/**
 * The rows of a block. Call `checkBlock` first, because this class does not check the checksum. The constructor throws
 * DecodeError if the block has no rows.
 */
export class RowBlock {
  readonly bytes: Bytes;
  readonly count: number;
  readonly #offsetsAt: number;

  /** `bytes` is the whole block, with its checksum. */
  constructor(bytes: Bytes) {
    this.bytes = bytes;
    const countAt = bytes.length - checksumBytes - rowsTrailerBytes;
    this.count = countAt < 0 ? 0 : readU32(bytes, countAt);
    this.#offsetsAt = countAt - 4 * this.count;
    if (this.count === 0 || this.#offsetsAt < 0) throw new DecodeError("a block has no rows");
  }

  offsetOf(row: number): number {
    return readU32(this.bytes, this.#offsetsAt + 4 * row);
  }

  /** The offset in `bytes` just after the last row. */
  get rowsEnd(): number {
    return this.#offsetsAt;
  }
}

/**
 * Points to one row of a block. `bytes` contains the key and the record of the row at the given offsets. `load` moves
 * the pointer to another row. So a reader needs only one object for all rows.
 */
export class RowPointer {
  block: RowBlock | undefined;
  row = -1;
  bytes: Bytes;
  sequence = 0;
  keyStart = 0;
  keyEnd = 0;
  recordEnd = 0;
  #at = 0;

  constructor(empty: Bytes) {
    this.bytes = empty;
  }

  load(block: RowBlock, row: number): void {
    this.block = block;
    this.row = row;
    const bytes = block.bytes;
    this.bytes = bytes;
    this.#at = block.offsetOf(row);
    this.sequence = this.#varint();
    const keyLength = this.#varint();
    const recordLength = this.#varint();
    this.keyStart = this.#at;
    this.keyEnd = this.#at + keyLength;
    this.recordEnd = this.keyEnd + recordLength;
    if (this.recordEnd > block.rowsEnd) throw new DecodeError("a row ends outside of its block");
  }

  key(): Bytes {
    return this.bytes.subarray(this.keyStart, this.keyEnd);
  }

  record(): Bytes {
    return this.bytes.subarray(this.keyEnd, this.recordEnd);
  }

  /**
   * Returns a negative number if this row's key sorts before `key`, 0 if they are equal, and otherwise a positive number.
   */
  compareKey(key: Bytes): number {
    return compareRange(this.bytes, this.keyStart, this.keyEnd, key);
  }

  /**
   * Whether this row sorts before (`key`, `sequence`): it has a smaller key, or the same key and a higher sequence
   * number.
   */
  isBefore(key: Bytes, sequence: number): boolean {
    const order = this.compareKey(key);
    return order < 0 || (order === 0 && this.sequence > sequence);
  }

  hasSmallerKey(other: RowPointer): boolean {
    return (
      compareRanges(this.bytes, this.keyStart, this.keyEnd, other.bytes, other.keyStart, other.keyEnd) < 0
    );
  }

  /** Whether this row's key equals the bytes at [start, end) of `other`. */
  hasKeyOf(other: Bytes, start: number, end: number): boolean {
    const { bytes, keyStart } = this;
    const length = end - start;
    if (this.keyEnd - keyStart !== length) return false;
    // Compare the last bytes first, because adjacent keys usually share a prefix and differ at the end.
    for (let at = length - 1; at >= 0; at--) if (bytes[keyStart + at] !== other[start + at]) return false;
    return true;
  }

  #varint(): number {
    const { bytes } = this;
    const at = this.#at | 0;
    // Integer operations are faster, and suffice for the first four bytes.
    let low = 0;
    for (let count = 0; count < 4; count++) {
      const byte = bytes[at + count]!;
      low |= (byte & 0x7f) << (7 * count);
      if (byte < 0x80) {
        this.#at = (at + count + 1) | 0;
        return low;
      }
    }
    this.#at = at + 4;
    for (let value = low, scale = 2 ** 28; scale < 2 ** 56; scale *= 128) {
      const byte = bytes[this.#at++]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
    throw new DecodeError("a varint in a row is larger than 2^53 - 1");
  }
}

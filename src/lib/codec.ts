/**
 * The binary encoding of messages and files. Numbers are little endian, and values carry no type tags.
 *
 *     u8 u16 u32   fixed width
 *     u53          8 bytes, a non-negative safe integer
 *     i64          8 bytes, a signed integer (bigint)
 *     varint       LEB128 of a non-negative safe integer: 7 bits a byte, the lowest bits first, at most 8 bytes
 *     bytes        the length as a varint, then the bytes
 *     id           8 bytes; as text 16 hexadecimal digits
 *
 * Examples: varint 300 is `AC 02`; bytes "hi" is `02 68 69`.
 *
 * Each format that uses this encoding has its own version number.
 */
import { assert } from "./assert.ts";
import { type Bytes, copyBetween, copyRange, emptyBytes } from "./bytes.ts";

/** Thrown for malformed or truncated input. Code that decodes bytes from the network or the disk must catch it. */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
}

/**
 * Decodes a range of a buffer as UTF-8. This is faster than a TextDecoder, which needs a view (`subarray`) of the
 * range.
 */
const utf8Slice = Buffer.prototype.utf8Slice;
const utf8Write = Buffer.prototype.utf8Write;
const hexSlice = Buffer.prototype.hexSlice;
const hexWrite = Buffer.prototype.hexWrite;
const twoTo32 = 0x1_0000_0000;
const keptUsesMax = 64;

/** Appends values to a growing buffer. The result of `view()` is valid until the next append or `clear()`. */
export class ByteWriter {
  #bytes: Bytes;
  #length = 0;
  /** For how many more calls of `recycle` a large buffer stays. */
  #keptUses = 0;

  constructor(capacity = 256) {
    this.#bytes = new Uint8Array(capacity);
  }

  get length(): number {
    return this.#length;
  }

  /** The size of the buffer in bytes. */
  get capacity(): number {
    return this.#bytes.length;
  }

  clear(): void {
    this.#length = 0;
  }

  /**
   * Clears a writer that lives long. A buffer that has held more than `usualBytes` stays only while such content keeps
   * coming, and only for up to `keptBytesMax`. A new buffer for each use would cost more in page faults than its filling.
   */
  recycle(usualBytes: number, keptBytesMax: number): void {
    if (this.#length > usualBytes) this.#keptUses = this.#length > keptBytesMax ? 1 : keptUsesMax;
    this.#length = 0;
    if (this.#keptUses > 0 && --this.#keptUses === 0) this.#bytes = new Uint8Array(1024);
  }

  /**
   * The whole buffer: `length` written bytes, and then unused space. It is valid until the next append or `clear()`. Faster
   * than `view()`, which allocates an object.
   */
  get memory(): Bytes {
    return this.#bytes;
  }

  /** Truncates the written bytes to `length`. */
  shorten(length: number): void {
    assert(length <= this.#length, "a writer is only shortened");
    this.#length = length;
  }

  view(): Bytes {
    return this.#bytes.subarray(0, this.#length);
  }

  /** Returns a view of the written bytes from `offset` on. */
  viewFrom(offset: number): Bytes {
    return this.#bytes.subarray(offset, this.#length);
  }

  /** Returns the written bytes, which the caller now owns. The writer continues with a new, empty buffer. */
  take(): Bytes {
    const taken = this.view();
    this.#bytes = new Uint8Array(256);
    this.#length = 0;
    return taken;
  }

  /** Returns a copy of the written bytes. */
  copy(): Bytes {
    return this.#bytes.slice(0, this.#length);
  }

  u8(value: number): void {
    this.#grow(1);
    this.#bytes[this.#length++] = value;
  }

  u16(value: number): void {
    this.#grow(2);
    this.#bytes[this.#length++] = value;
    this.#bytes[this.#length++] = value >>> 8;
  }

  u32(value: number): void {
    this.#grow(4);
    this.setU32(this.#length, value);
    this.#length += 4;
  }

  u53(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, "u53 holds a non-negative safe integer");
    this.u32(value % twoTo32);
    this.u32(Math.floor(value / twoTo32));
  }

  i64(value: bigint): void {
    assert(BigInt.asIntN(64, value) === value, "i64 holds a signed integer of 64 bits");
    const bits = BigInt.asUintN(64, value);
    this.u32(Number(bits & 0xffff_ffffn));
    this.u32(Number(bits >> 32n));
  }

  varint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, "a varint holds a non-negative safe integer");
    this.#grow(8);
    const bytes = this.#bytes;
    let at = this.#length;
    let rest = value;
    for (; rest > 0x7fff_ffff; rest = Math.floor(rest / 128)) bytes[at++] = rest | 0x80;
    // The rest of the number fits into 31 bits, so continue with the faster integer operations.
    let low = rest | 0;
    for (; low > 0x7f; low >>= 7) bytes[at++] = low | 0x80;
    bytes[at] = low;
    this.#length = at + 1;
  }

  /** Appends `bytes` without a length prefix. */
  raw(bytes: Bytes): void {
    this.#grow(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  bytes(bytes: Bytes): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  /** Appends source[start, end) with a varint length prefix. Avoids allocating a `subarray`. */
  bytesBetween(source: Bytes, start: number, end: number): void {
    this.varint(end - start);
    this.#grow(end - start);
    copyRange(source, start, end, this.#bytes, this.#length);
    this.#length += end - start;
  }

  text(text: string): void {
    const length = Buffer.byteLength(text);
    this.varint(length);
    if (length === 0) return;
    this.#grow(length);
    this.#length += utf8Write.call(this.#bytes as Buffer, text, this.#length, length);
  }

  id(id: string): void {
    this.#grow(8);
    const count = hexWrite.call(this.#bytes as Buffer, id, this.#length, 8);
    assert(count === 8 && id.length === 16, "an id is 16 hexadecimal digits");
    this.#length += 8;
  }

  /** Appends `count` zeros and returns their offset. `setU32` can fill them in later. */
  skip(count: number): number {
    const offset = this.claim(count);
    this.#bytes.fill(0, offset, offset + count);
    return offset;
  }

  /** Like `skip`, for a caller that writes every one of these bytes. */
  claim(count: number): number {
    this.#grow(count);
    this.#length += count;
    return this.#length - count;
  }

  setU32(offset: number, value: number): void {
    this.#bytes[offset] = value;
    this.#bytes[offset + 1] = value >>> 8;
    this.#bytes[offset + 2] = value >>> 16;
    this.#bytes[offset + 3] = value >>> 24;
  }

  #grow(count: number): void {
    const wanted = this.#length + count;
    if (wanted <= this.#bytes.length) return;
    // Add about 0.1% of spare room, so that appending a few bytes after a large value does not reallocate again.
    const grown = new Uint8Array(Math.max(wanted + (count >>> 10), this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
  }
}

/**
 * Reads values from untrusted bytes. Throws DecodeError when the bytes do not have the expected form. Never reads
 * beyond `limit`.
 */
export class ByteReader {
  readonly source: Bytes;
  readonly limit: number;
  #offset: number;

  constructor(source: Bytes, offset = 0, limit = source.length) {
    assert(offset <= limit && limit <= source.length, "the reader's range lies inside its source");
    this.source = source;
    this.limit = limit;
    this.#offset = offset;
  }

  get offset(): number {
    return this.#offset;
  }

  get remaining(): number {
    return this.limit - this.#offset;
  }

  u8(): number {
    this.#need(1);
    return this.source[this.#offset++]!;
  }

  u16(): number {
    this.#need(2);
    const at = this.#offset;
    this.#offset += 2;
    return this.source[at]! | (this.source[at + 1]! << 8);
  }

  u32(): number {
    this.#need(4);
    const value = readU32(this.source, this.#offset);
    this.#offset += 4;
    return value;
  }

  u53(): number {
    return readU53(this.source, this.pass(8));
  }

  /** Skips `count` bytes and returns the offset of the first one. */
  pass(count: number): number {
    this.#need(count);
    const at = this.#offset;
    this.#offset += count;
    return at;
  }

  i64(): bigint {
    const low = BigInt(this.u32());
    return BigInt.asIntN(64, (BigInt(this.u32()) << 32n) | low);
  }

  varint(): number {
    // Most varints have one byte.
    const first = this.#offset < this.limit ? this.source[this.#offset]! : 0x80;
    if (first >= 0x80) return this.#longVarint();
    this.#offset++;
    return first;
  }

  #longVarint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 0; count < 8; count++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (!Number.isSafeInteger(value)) break;
        return value;
      }
      scale *= 128;
    }
    throw new DecodeError("a varint is larger than 2^53 - 1");
  }

  /** Returns the next `count` bytes as a view of the source. */
  raw(count: number): Bytes {
    this.#need(count);
    const at = this.#offset;
    this.#offset += count;
    return this.source.subarray(at, at + count);
  }

  /** Reads a length-prefixed byte string, as a view into `source`. Throws DecodeError if it is longer than `most`. */
  bytes(most = Number.MAX_SAFE_INTEGER): Bytes {
    const length = this.#length(most);
    // Empty byte strings are common. Sharing one object for them saves allocating a view (0.1 microseconds each).
    return length === 0 ? emptyBytes : this.raw(length);
  }

  /** Reads a length-prefixed byte string into a new buffer. For short ones, such as keys, a copy is faster than a view. */
  copiedBytes(): Bytes {
    const length = this.skip();
    return copyBetween(this.source, this.#offset - length, this.#offset);
  }

  /** Skips a length-prefixed byte string and returns its length. Throws DecodeError if it is longer than `most`. */
  skip(most = Number.MAX_SAFE_INTEGER): number {
    const length = this.#length(most);
    this.#need(length);
    this.#offset += length;
    return length;
  }

  text(most: number): string {
    const length = this.#length(most);
    this.#need(length);
    const at = this.#offset;
    this.#offset += length;
    return utf8Slice.call(this.source as Buffer, at, at + length);
  }

  id(): string {
    const at = this.pass(8);
    return hexSlice.call(this.source as Buffer, at, at + 8);
  }

  /** Reads all remaining bytes, and returns them without copying. */
  rest(): Bytes {
    return this.raw(this.remaining);
  }

  /** Call after reading the last field. Throws DecodeError if unread bytes remain. */
  end(): void {
    if (this.remaining !== 0) throw new DecodeError(`${this.remaining} bytes follow the end of a record`);
  }

  #length(most: number): number {
    const length = this.varint();
    if (length > most)
      throw new DecodeError(`a byte string has ${length} bytes, at most ${most} are allowed`);
    return length;
  }

  #need(count: number): void {
    if (count > this.remaining)
      throw new DecodeError(`a record ends early: ${count} bytes wanted, ${this.remaining} left`);
  }
}

/** Returns the 32-bit number at `offset`. All four bytes must lie inside `bytes`. */
export function readU32(bytes: Bytes, offset: number): number {
  const low = bytes[offset]! | (bytes[offset + 1]! << 8);
  const high = bytes[offset + 2]! | (bytes[offset + 3]! << 8);
  return (low | (high << 16)) >>> 0;
}

/**
 * Decodes the little-endian unsigned integer in the 8 bytes at `offset`. These 8 bytes must lie inside `bytes`. Throws
 * DecodeError when the number is larger than 2^53 - 1.
 */
export function readU53(bytes: Bytes, offset: number): number {
  const high = readU32(bytes, offset + 4);
  if (high > 0x1f_ffff) throw new DecodeError("a number is larger than 2^53 - 1");
  return high * twoTo32 + readU32(bytes, offset);
}

/**
 * A packed block is a compressed block of rows. A reader first expands it into the plain form of block.ts. The packed
 * format is:
 *
 *     payload = body kind:u8 count:u32 rowsBytes:u32 zero:u32
 *     kind    = 1: the body is row[count] | 2: the body is a zstd frame of row[count]
 *     row     = sequence:varint keyLength:varint recordLength:varint shared:varint rest record
 *
 * Each key is the first `shared` bytes of the previous key, followed by `rest`. `rowsBytes` is the uncompressed size of
 * the rows. The final `zero` marks the block as packed: a plain payload ends with its row count, which is never 0.
 *
 * Example: the keys "ka" and "kb" at sequence 7, each with the record `01 03`:
 *
 *     07 02 02 00 6B 61 01 03  07 02 02 01 62 01 03  01  02 00 00 00  0E 00 00 00  00 00 00 00
 */
import { compress, decompress } from "../../env/tables/zstd.ts";
import { type Bytes, copyRange } from "../../lib/bytes.ts";
import { ByteReader, type ByteWriter, DecodeError, readU32 } from "../../lib/codec.ts";
import { checksumBytes, offsetBytes, RowBlock, rowsTrailerBytes, writeU32 } from "./block.ts";
import type { TableLayout } from "./table-layout.ts";

const [prefixesKind, zstdKind] = [1, 2];
const trailerBytes = 13;
/** Minimum size of a prefix-compressed row: its header has four varints of at least one byte each. */
const rowBytesMin = 4;
/** Prefix compression may save at most this many bytes per block. This bounds the memory needed to expand a block. */
export const sharedBytesMax = 2 * 1024 * 1024;
/** Up to this many bytes, a plain loop copies faster than a native copy call. */
const shortCopyBytesMax = 32;

/** Whether compression saves at least an eighth of the size. A smaller gain is not worth decompressing on each read. */
export function savesEnough(bytes: number, bytesBefore: number): boolean {
  return 8 * bytes <= 7 * bytesBefore;
}

/**
 * Compresses `rows` into `payload`, replacing its content. `rows` holds the encoded rows of a block, without the offset
 * table.
 */
export function packRows(rows: Bytes, layout: TableLayout, payload: ByteWriter): void {
  payload.clear();
  const reader = new ByteReader(rows);
  let [count, lastStart, lastLength] = [0, 0, 0];
  for (; reader.remaining > 0; count++) {
    payload.varint(reader.varint());
    const keyLength = reader.varint();
    const recordLength = reader.varint();
    const start = reader.pass(keyLength + recordLength);
    const limit = Math.min(keyLength, lastLength);
    let shared = 0;
    while (shared < limit && rows[start + shared] === rows[lastStart + shared]) shared++;
    payload.varint(keyLength);
    payload.varint(recordLength);
    payload.varint(shared);
    const at = payload.skip(keyLength + recordLength - shared);
    copy(rows, start + shared, reader.offset, payload.memory, at);
    lastStart = start;
    lastLength = keyLength;
  }
  const frame = layout.compression === "zstd" ? compress(payload.view(), layout.compressionLevel) : undefined;
  if (frame !== undefined && savesEnough(frame.length, payload.length)) {
    payload.clear();
    payload.raw(frame);
    payload.u8(zstdKind);
  } else payload.u8(prefixesKind);
  payload.u32(count);
  payload.u32(rows.length);
  payload.u32(0);
}

/**
 * Returns the rows of a block, decompressing it if needed. `block` includes its checksum, which the caller must have
 * verified. Throws DecodeError if the block is malformed.
 */
export function rowsOf(block: Bytes): RowBlock {
  const trailerAt = block.length - checksumBytes - trailerBytes;
  if (trailerAt < 0 || readU32(block, trailerAt + 9) !== 0) return new RowBlock(block);
  const kind = block[trailerAt];
  if (kind !== prefixesKind && kind !== zstdKind) throw new DecodeError("a block has no rows");
  const body = block.subarray(0, trailerAt);
  const packed = kind === zstdKind ? decompress(body) : body;
  return new RowBlock(unpack(packed, readU32(block, trailerAt + 1), readU32(block, trailerAt + 5)));
}

/** Expands prefix-compressed rows into a block in the format of block.ts. Its checksum bytes are left as zeros. */
function unpack(packed: Bytes, count: number, rowsBytes: number): Bytes {
  if (count * rowBytesMin > packed.length || rowsBytes > packed.length + sharedBytesMax)
    throw new DecodeError(`a packed block is too short for ${count} rows of ${rowsBytes} bytes`);
  const plain = new Uint8Array(rowsBytes + offsetBytes * count + rowsTrailerBytes + checksumBytes);
  const reader = new ByteReader(packed);
  let [at, lastStart, lastLength] = [0, 0, 0];
  for (let row = 0; row < count; row++) {
    const headerStart = reader.offset;
    reader.varint();
    const keyLength = reader.varint();
    const recordLength = reader.varint();
    const headerEnd = reader.offset;
    const shared = reader.varint();
    const start = at + headerEnd - headerStart;
    const end = start + keyLength + recordLength;
    if (shared > lastLength || shared > keyLength)
      throw new DecodeError("two keys share more bytes than they have");
    if (end > rowsBytes) throw new DecodeError("a row ends outside of its block");
    writeU32(plain, rowsBytes + offsetBytes * row, at);
    copy(packed, headerStart, headerEnd, plain, at);
    copy(plain, lastStart, lastStart + shared, plain, start);
    const restStart = reader.pass(end - start - shared);
    copy(packed, restStart, reader.offset, plain, start + shared);
    at = end;
    lastStart = start;
    lastLength = keyLength;
  }
  reader.end();
  if (at !== rowsBytes) throw new DecodeError(`a packed block has ${at} bytes of rows, not ${rowsBytes}`);
  writeU32(plain, rowsBytes + offsetBytes * count, count);
  return plain;
}

function copy(source: Bytes, start: number, end: number, target: Bytes, at: number): void {
  if (end - start > shortCopyBytesMax) copyRange(source, start, end, target, at);
  else for (let from = start, to = at; from < end;) target[to++] = source[from++]!;
}

/**
 * The on-disk format of the write-ahead log. The grammar gives the name and the content of a log file. Each write is one
 * record. Numbers are little endian, and a u53 is an integer below 2^53 in 8 bytes.
 *
 *     name       = first "-" salt ".wal"
 *     first      = 16 decimal digits, the sequence number of the first write in the file
 *     salt       = 8 hexadecimal digits, a random number
 *     file       = record*
 *     record     = magic format length sequence synced payloadCrc headerCrc payload        32 bytes and the payload
 *     magic      = 2 bytes D7 77
 *     format     = u16, 1
 *     length     = u32, the size of the payload in bytes
 *     sequence   = u53, the sequence number of the write; it grows by 1 with each write
 *     synced     = u53, all writes up to this number were durable before the record was written
 *     payloadCrc = u32, CRC-32 of the payload
 *     headerCrc  = u32, CRC-32 of the 28 bytes before it
 *     payload    = an encoded WriteBatch
 *
 * A record without a payload is not a write. It repeats the last sequence number, and exists only to store `synced`.
 *
 * Both checksums are seeded with the salt, so neither a user's value nor leftover bytes of another file pass as a record.
 *
 * Example: write 2 with the payload AB, after write 1 was synced, in 0000000000000001-0000002a.wal:
 *
 *     D7 77   01 00   01 00 00 00   02 00 00 00 00 00 00 00   01 00 00 00 00 00 00 00   3B 5C BD 48   C4 75 84 DE   AB
 */
import type { Disk } from "../../env/disk/disk.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { ByteReader, type ByteWriter, readU32 } from "../../lib/codec.ts";
import { KvraftError } from "../../lib/error.ts";

const magic = 0x77d7;
const firstMagicByte = magic & 0xff;
const format = 1;
const headerBytes = 32;
const checkedBytes = headerBytes - 4;
const namePattern = /^\d{16}-([0-9a-f]{8})\.wal$/;

export interface LogFile {
  readonly path: string;
  readonly salt: number;
}

export interface LogRecord {
  readonly sequence: number;
  readonly synced: number;
  readonly payload: Bytes;
}

export function logFileOf(directory: string, firstSequence: number, salt: number): LogFile {
  const name = `${String(firstSequence).padStart(16, "0")}-${salt.toString(16).padStart(8, "0")}.wal`;
  return { path: `${directory}/${name}`, salt };
}

/** Returns the files of the log in a directory, oldest first. */
export function logFilesIn(disk: Disk, directory: string): LogFile[] {
  return disk.list(directory).flatMap((name) => {
    const salt = namePattern.exec(name)?.[1];
    return salt === undefined ? [] : [{ path: `${directory}/${name}`, salt: Number.parseInt(salt, 16) }];
  });
}

export function writeRecord(
  writer: ByteWriter,
  { sequence, synced, payload }: LogRecord,
  salt: number,
): void {
  const start = writer.length;
  writer.u16(magic);
  writer.u16(format);
  writer.u32(payload.length);
  writer.u53(sequence);
  writer.u53(synced);
  writer.u32(crc32(payload, salt));
  writer.u32(crc32(writer.viewFrom(start), salt));
  writer.raw(payload);
}

/**
 * Yields all valid records in the content of a file, also those that follow corrupt bytes. Throws FORMAT for a record of
 * an unknown format, and DecodeError for a header with a valid checksum but a number out of range.
 */
export function* logRecordsOf(bytes: Bytes, { path, salt }: LogFile): IterableIterator<LogRecord> {
  let at = 0;
  while (at !== -1 && at + headerBytes <= bytes.length) {
    const reader = new ByteReader(bytes, at);
    const isHeader =
      reader.u16() === magic &&
      crc32(bytes.subarray(at, at + checkedBytes), salt) === readU32(bytes, at + checkedBytes);
    if (!isHeader) {
      at = bytes.indexOf(firstMagicByte, at + 1);
      continue;
    }
    checkFormat(reader.u16(), path);
    const length = reader.u32();
    const sequence = reader.u53();
    const synced = reader.u53();
    const payload = bytes.subarray(at + headerBytes, at + headerBytes + length);
    if (payload.length === length && crc32(payload, salt) === reader.u32())
      yield { sequence, synced, payload };
    at += headerBytes + length;
  }
}

function checkFormat(found: number, path: string): void {
  if (found === format) return;
  throw new KvraftError(
    "FORMAT",
    `Cannot read "${path}": it has format ${found}, and this build reads format ${format}; use a newer kvraft`,
  );
}

import { hashRange } from "../leveldb/key-hash.ts";
import { type Bytes, fromUtf8 } from "../lib/bytes.ts";
import type { ByteReader } from "../lib/codec.ts";
import { sessionNameBytesMax } from "./state-limits.ts";

/** Recently decoded names, at positions given by their hashes. The length is a power of two. */
const recent = new Array<string>(4096).fill("");

/**
 * Reads the name of a session. Throws DecodeError. A name that was read lately gives the same string again. That saves an
 * allocation, and a `Map` finds the same string faster than an equal one.
 */
export function readSessionName(reader: ByteReader): string {
  const length = reader.skip(sessionNameBytesMax);
  const { source, offset: end } = reader;
  const start = end - length;
  const position = hashRange(source, start, end) & (recent.length - 1);
  if (!isAsciiOf(recent[position]!, source, start, length))
    recent[position] = fromUtf8(source.subarray(start, end));
  return recent[position]!;
}

/** Whether the `length` bytes at `start` are ASCII and spell `text`. */
function isAsciiOf(text: string, bytes: Bytes, start: number, length: number): boolean {
  if (text.length !== length) return false;
  for (let at = 0; at < length; at++) {
    const byte = bytes[start + at]!;
    if (byte > 0x7f || byte !== text.charCodeAt(at)) return false;
  }
  return true;
}

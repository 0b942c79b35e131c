import { type Bytes, fromUtf8 } from "../lib/bytes.ts";
import type { ByteReader } from "../lib/codec.ts";
import { hashRange } from "../lib/key-hash.ts";
import { sessionNameBytesMax } from "./state-limits.ts";

/** A cache of recently decoded session names, indexed by the hash of the name. The array's length must be a power of two. */
const recent = new Array<string>(4096).fill("");

/**
 * Decodes a session name. Throws DecodeError. Recently seen names come from a cache, which saves an allocation and speeds up
 * `Map` lookups with the name.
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

/**
 * The keys from `start` (included) to `end` (excluded). Without `end`, the range contains all keys from `start` on. It is
 * empty when `end` does not come after `start`.
 *
 *     range := start bytes, hasEnd u8 (0 or 1), [end bytes]
 *
 * Example, all keys that begin with "a": 01 61 01 01 62.
 */
import { type Bytes, compareBytes, compareRange, emptyBytes, successorOf } from "../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";

export interface KeyRange {
  readonly start: Bytes;
  readonly end: Bytes | undefined;
}

/** The range of all keys that begin with `prefix`. */
export function rangeOfPrefix(prefix: Bytes): KeyRange {
  return { start: prefix, end: keyAfterPrefix(prefix) };
}

/** The keys that begin with `prefix` and lie between `start` and `end`. Its end is never before its start. */
export function rangeWithin(prefix: Bytes = emptyBytes, start?: Bytes, end?: Bytes): KeyRange {
  const within = rangeOfPrefix(prefix);
  const from = start !== undefined && compareBytes(start, within.start) > 0 ? start : within.start;
  const isEndLower = end !== undefined && (within.end === undefined || compareBytes(end, within.end) < 0);
  const to = isEndLower ? end : within.end;
  return { start: from, end: to !== undefined && compareBytes(to, from) < 0 ? from : to };
}

export function isInRange({ start, end }: KeyRange, key: Bytes): boolean {
  return compareBytes(key, start) >= 0 && (end === undefined || compareBytes(key, end) < 0);
}

/** The range that has only this key. */
export function rangeOfKey(key: Bytes): KeyRange {
  return { start: key, end: successorOf(key) };
}

/** The first key after all keys that begin with `prefix`; undefined when there is none. */
function keyAfterPrefix(prefix: Bytes): Bytes | undefined {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return undefined;
  const after = prefix.slice(0, length);
  after[length - 1]!++;
  return after;
}

export function encodeRange(writer: ByteWriter, { start, end }: KeyRange): void {
  writer.bytes(start);
  writer.u8(end === undefined ? 0 : 1);
  if (end !== undefined) writer.bytes(end);
}

export function decodeRange(reader: ByteReader): KeyRange {
  const start = reader.bytes();
  return { start, end: decodeHasEnd(reader) ? reader.bytes() : undefined };
}

/** Checks an encoded range. Throws the same errors as `decodeRange`, but creates no objects. */
export function checkRange(reader: ByteReader): void {
  reader.skip();
  if (decodeHasEnd(reader)) reader.skip();
}

function decodeHasEnd(reader: ByteReader): boolean {
  const hasEnd = reader.u8();
  if (hasEnd > 1) throw new DecodeError(`a range has the unknown kind of end ${hasEnd}`);
  return hasEnd === 1;
}

export function isOneKey({ start, end }: KeyRange): boolean {
  return (
    end?.length === start.length + 1 &&
    end[start.length] === 0 &&
    compareRange(end, 0, start.length, start) === 0
  );
}

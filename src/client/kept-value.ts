import { decodeKeyRecord } from "../kv/key-record.ts";
import { type Bytes, copyBytes, copyRange, emptyBytes, fromUtf8, ownedBytes } from "../lib/bytes.ts";
import type { ByteReader } from "../lib/codec.ts";
import type { AnswerHead } from "../rpc/reply.ts";
import { type KeyRecord, withRemainingTime } from "./remaining-time.ts";

/**
 * A value that arrives from a server is a part of a larger chunk of input. Without a copy, the value would keep the
 * whole chunk in memory. A value with at most this many bytes is always copied, because the copy costs almost nothing.
 * A larger value is copied only when this saves much memory.
 */
const smallBytes = 4096;

/** Returns a value that the program may keep. `value` is a view of `source`, a chunk of input. */
export function keptValue(value: Bytes, source: Bytes): Bytes {
  return value.length <= smallBytes ? copyBytes(value) : ownedBytes(value, source);
}

/** Reads a byte string that the program may keep. See `smallBytes`. */
export function readKept(payload: ByteReader): Bytes {
  const { source } = payload;
  const length = payload.skip();
  if (length === 0) return emptyBytes;
  const end = payload.offset;
  if (length > smallBytes) return keptValue(source.subarray(end - length, end), source);
  const kept = new Uint8Array(length);
  copyRange(source, end - length, end, kept, 0);
  return kept;
}

export function readText(payload: ByteReader): string {
  return fromUtf8(payload.bytes());
}

export function readRecord(payload: ByteReader, { wallMs }: AnswerHead): KeyRecord {
  return withRemainingTime(keptRecord(decodeKeyRecord(payload), payload.source), wallMs);
}

/** Returns a record that the program may keep. Its value is a view of `source`, a chunk of input. */
export function keptRecord(record: KeyRecord, source: Bytes): KeyRecord {
  return { ...record, value: keptValue(record.value, source) };
}

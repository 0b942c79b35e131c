import { type Bytes, copyBytes, copyRange, emptyBytes, fromUtf8, ownedBytes } from "../../lib/bytes.ts";
import type { ByteReader } from "../../lib/codec.ts";
import type { AnswerHead } from "../../rpc/reply.ts";
import { decodeKeyRecord } from "../../wire/key-record.ts";
import { type KeyRecord, withRemainingTime } from "../remaining-time.ts";

/**
 * Received values up to this size are always copied out of the receive buffer, so that they do not keep the whole buffer
 * in memory. Larger values are copied only when that saves much memory.
 */
const smallBytes = 4096;

/**
 * Returns a copy of `value` that the caller can keep. `value` is a view into the receive buffer `source`, so keeping `value`
 * itself would keep that whole buffer in memory. Exception: if `value` is large and fills at least half of the buffer, it is
 * returned without a copy, because a copy would save little.
 */
export function keptValue(value: Bytes, source: Bytes): Bytes {
  return value.length <= smallBytes ? copyBytes(value) : ownedBytes(value, source);
}

/**
 * Reads a byte string. Normally returns a copy, because a view would keep the whole receive buffer in memory. A large string
 * that fills at least half of that buffer is returned as a view instead.
 */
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
  return withRemainingTime(decodeKeyRecord(payload, readKept(payload)), wallMs);
}

/**
 * Returns `record` with a copy of its value. The original value is a view into the receive buffer `source`, and would keep
 * that whole buffer in memory. A large value that fills at least half of the buffer is not copied.
 */
export function keptRecord(record: KeyRecord, source: Bytes): KeyRecord {
  return { ...record, value: keptValue(record.value, source) };
}

import type { Bytes } from "../lib/bytes.ts";
import { DecodeError } from "../lib/codec.ts";

/** The first byte of the keys of the expiry index: see kv/expiry/expiry-index.ts. */
export const expiryPrefix = 0x74;

export const expiryKeyOffset = 9;

/** Extracts the wall time, in ms, from a key of the expiry index. Throws DecodeError. */
export function timeOfRow(row: Bytes): number {
  if (row[0] !== expiryPrefix || row.length < expiryKeyOffset)
    throw new DecodeError("a row of the expiry index has no time");
  let timeMs = 0;
  for (let at = 1; at < expiryKeyOffset; at++) timeMs = timeMs * 256 + row[at]!;
  return timeMs;
}

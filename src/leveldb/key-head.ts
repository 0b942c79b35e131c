import type { Bytes } from "../lib/bytes.ts";

/**
 * Returns four bytes of a key, starting at `from`, as a big-endian number. Pads with zeros after the key's `end`.
 * Comparing such numbers is faster than comparing keys byte by byte.
 */
export function headOf(bytes: Bytes, from: number, end: number): number {
  if (end - from >= 4)
    return (
      ((bytes[from]! << 24) | (bytes[from + 1]! << 16) | (bytes[from + 2]! << 8) | bytes[from + 3]!) >>> 0
    );
  let value = 0;
  for (let at = from; at < from + 4; at++) value = value * 256 + (at < end ? bytes[at]! : 0);
  return value;
}

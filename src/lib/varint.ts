import type { Bytes } from "./bytes.ts";

/** Writes a varint (codec.ts) into a buffer that has room for it, and returns the offset after it. */
export function writeVarint(target: Bytes, offset: number, value: number): number {
  let at = offset | 0;
  let rest = value;
  for (; rest > 0x7fff_ffff; rest = Math.floor(rest / 128)) target[at++] = (rest % 128) | 0x80;
  // The rest of the number fits into 31 bits, so continue with the faster integer operations.
  let low = rest | 0;
  for (; low > 0x7f; low >>= 7) target[at++] = low | 0x80;
  target[at] = low;
  return (at + 1) | 0;
}

export function varintLength(value: number): number {
  let count = 1;
  for (let rest = value; rest >= 128; rest = Math.floor(rest / 128)) count++;
  return count;
}

import type { Bytes } from "./bytes.ts";

/** Writes a varint (codec.ts) into a buffer that has room for it, and returns the offset after it. */
export function writeVarint(target: Bytes, offset: number, value: number): number {
  let at = offset;
  let rest = value;
  for (; rest >= 0x1_0000_0000; rest = Math.floor(rest / 128)) target[at++] = (rest % 128) | 0x80;
  for (; rest > 0x7f; rest >>>= 7) target[at++] = (rest & 0x7f) | 0x80;
  target[at++] = rest;
  return at;
}

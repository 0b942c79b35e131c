import type { Bytes } from "./bytes.ts";

/**
 * Returns the CRC-32 (IEEE 802.3) as an unsigned 32-bit number. To continue a checksum with more bytes, pass the
 * earlier result as `seed`.
 *
 * For empty input, the result is `seed`. So with seed 0, an area of zeros on disk looks like a valid record: length 0, no
 * content, checksum 0. Use another seed where this matters.
 */
export function crc32(bytes: Bytes, seed = 0): number {
  // Handle empty input here: zlib may return 0 for it instead of the seed.
  return bytes.length === 0 ? seed : fastestCrc32(bytes, seed);
}

/** Like `crc32`, for bytes[start, end). */
export function crc32Between(bytes: Bytes, start: number, end: number, seed: number): number {
  return end - start > shortBytesMax
    ? fastestCrc32(bytes.subarray(start, end), seed)
    : portableCrc32(bytes, seed, start, end);
}

/** Up to this many bytes, a CRC in JavaScript is faster than allocating a `subarray` and calling the native CRC. */
const shortBytesMax = 96;

/**
 * The runtime's native CRC-32, or JavaScript in a runtime so old that the client must load to say so. On Bun it avoids
 * node:zlib, because loading that module slows down startup.
 */
const fastestCrc32: (bytes: Bytes, seed: number) => number =
  typeof Bun === "undefined"
    ? (process.getBuiltinModule?.("node:zlib").crc32 ?? portableCrc32)
    : Bun.hash.crc32;

const table = new Int32Array(256).map((_, byte) => {
  let rest = byte;
  for (let bit = 0; bit < 8; bit++) rest = (rest >>> 1) ^ (rest & 1 ? 0xedb88320 : 0);
  return rest;
});

/** A pure JavaScript implementation of `crc32`. Both return the same checksum. */
export function portableCrc32(bytes: Bytes, seed: number, start = 0, end = bytes.length): number {
  let rest = ~seed;
  for (let at = start; at < end; at++) rest = (rest >>> 8) ^ table[(rest ^ bytes[at]!) & 0xff]!;
  return ~rest >>> 0;
}

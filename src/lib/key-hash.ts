import type { Bytes } from "./bytes.ts";

/**
 * Returns a 32-bit hash of the key at [start, end) of `bytes`: FNV-1a over two bytes at a time, then the MurmurHash3
 * finalizer. Bloom filters on disk depend on it, so changing it requires a new file format.
 */
export function hashRange(bytes: Bytes, start: number, end: number): number {
  let hash = 0x811c9dc5 ^ (end - start);
  let at = start;
  for (; at + 1 < end; at += 2) hash = Math.imul(hash ^ (bytes[at]! | (bytes[at + 1]! << 8)), 0x01000193);
  if (at < end) hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
  hash ^= hash >>> 16;
  hash = Math.imul(hash, 0x85ebca6b);
  hash ^= hash >>> 13;
  hash = Math.imul(hash, 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

export function hashKey(key: Bytes): number {
  return hashRange(key, 0, key.length);
}

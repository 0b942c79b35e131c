/** Groups keys by their prefixes, each of which ends with a separator. */
import type { Bytes } from "./bytes.ts";

export const defaultKeySeparators = "/:";

/**
 * Returns the first of `separators` that the bytes from `start` to `end` contain, or -1. Only that one divides the key, so
 * `/roles/system:node` has no prefix `system:`.
 */
export function keySeparatorOf(key: Bytes, separators: Bytes, start = 0, end = key.length): number {
  for (let rank = 0; rank < separators.length; rank++) {
    const separator = separators[rank]!;
    for (let at = start; at < end; at++) if (key[at] === separator) return separator;
  }
  return -1;
}

/** Returns the key's next prefix after its first `prefixBytes`, or undefined if it has none. */
export function nextPrefixOf(key: Bytes, prefixBytes: number, separators: Bytes): Bytes | undefined {
  const separator = keySeparatorOf(key, separators);
  return separator < 0 ? undefined : prefixAtDepth(key, prefixBytes, Uint8Array.of(separator), 1);
}

/** Returns the key's prefix `depth` levels below its first `prefixBytes`. Here one separator may have several bytes. */
export function prefixAtDepth(
  key: Bytes,
  prefixBytes: number,
  separator: Bytes,
  depth: number,
): Bytes | undefined {
  const text = Buffer.from(key);
  let end = prefixBytes;
  for (let level = 0; level < depth; level++) {
    const at = text.indexOf(separator, end);
    if (at < 0) return undefined;
    end = at + separator.length;
  }
  return new Uint8Array(key.subarray(0, end));
}

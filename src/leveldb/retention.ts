/**
 * Settings for which old versions a store keeps. They are plain data, so that they can be posted to the worker thread.
 *
 * The **history floor** is the oldest sequence number at which the store can be read. Only the owner of the store raises
 * it (`Store.raiseHistoryFloor`).
 */
import type { Bytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";

/** The keys from `start` (included) to `end` (not included; undefined means no limit). */
export interface VersionedRange {
  readonly start: Bytes;
  readonly end?: Bytes | undefined;
}

/**
 * Selects the temporary rows: those whose key begins with the byte `prefix`. Merges drop such a row once it is older than
 * the oldest readable sequence number.
 */
export interface DroppedRows {
  readonly prefix: number;
}

export interface Retention {
  /**
   * The range of keys whose old versions the store keeps. These keys can be read at any sequence number from the store's
   * `historyFloor` on.
   */
  readonly versioned?: VersionedRange | undefined;
  readonly dropped?: DroppedRows | undefined;
}

/** Whether the store keeps old versions of the key. */
export function isVersioned({ versioned }: Retention, key: Bytes): boolean {
  return versioned !== undefined && isKeyBetween(versioned, key);
}

/** Whether the range contains the key that is at [keyStart, keyEnd) of `bytes`. */
export function isKeyBetween(
  { start, end }: VersionedRange,
  bytes: Bytes,
  keyStart = 0,
  keyEnd = bytes.length,
): boolean {
  return (
    !isBefore(bytes, keyStart, keyEnd, start) && (end === undefined || isBefore(bytes, keyStart, keyEnd, end))
  );
}

function isBefore(bytes: Bytes, keyStart: number, keyEnd: number, other: Bytes): boolean {
  const limit = Math.min(keyEnd - keyStart, other.length);
  for (let at = 0; at < limit; at++) {
    const difference = bytes[keyStart + at]! - other[at]!;
    if (difference !== 0) return difference < 0;
  }
  return keyEnd - keyStart < other.length;
}

/**
 * Checks that the store can be read at `sequence`. `present` is the newest sequence number, and `floor` is where the kept
 * history begins. Throws INVALID_ARGUMENT if `sequence` is above `present`, and COMPACTED if it is below `floor`. `present`
 * itself is always readable, even if it is below `floor`.
 */
export function checkReadable(sequence: number, floor: number, present: number): void {
  if (sequence > present)
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot read at sequence number ${sequence}: the last one is ${present}`,
    );
  if (sequence < floor && sequence !== present)
    throw new KvraftError(
      "COMPACTED",
      `Cannot read at sequence number ${sequence}: the oldest one that is kept is ${floor}`,
    );
}

/**
 * The encoding of an addition inside a transaction. An addition with a bound or a TTL has a type of its own.
 *
 *     add         := key bytes, by i64
 *     bounded-add := flags u8, key bytes, by i64, [min i64], [max i64], [ttlMs varint]
 *
 * `flags` says which fields are present, and is not 0: 1 for `min`, 2 for `max`, and 4 for `ttlMs`.
 */

import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { decodeTtl } from "../lease/lease-id.ts";

/**
 * Adds `by` to the value of `key`, which must be a signed 64-bit integer in decimal text. A missing key counts as 0. The
 * key keeps its lease and expiry.
 */
export interface AddOperation {
  readonly type: "add";
  readonly key: Bytes;
  readonly by: bigint;
  /** The operation fails with ErrOutOfBounds if the sum is below `min` or above `max`. */
  readonly min?: bigint | undefined;
  readonly max?: bigint | undefined;
  /** The TTL of a key that has neither a lease nor an expiry. */
  readonly ttlMs?: number | undefined;
}

const [minFlag, maxFlag, ttlFlag, knownFlags] = [1, 2, 4, 7];

export function isPlainAdd({ min, max, ttlMs }: AddOperation): boolean {
  return min === undefined && max === undefined && ttlMs === undefined;
}

export function encodeAddOperation(writer: ByteWriter, { key, by, min, max, ttlMs }: AddOperation): void {
  const flags =
    (min === undefined ? 0 : minFlag) |
    (max === undefined ? 0 : maxFlag) |
    (ttlMs === undefined ? 0 : ttlFlag);
  if (flags !== 0) writer.u8(flags);
  writer.bytes(key);
  writer.i64(by);
  if (min !== undefined) writer.i64(min);
  if (max !== undefined) writer.i64(max);
  if (ttlMs !== undefined) writer.varint(ttlMs);
}

/** Throws DecodeError. */
export function decodeBoundedAdd(reader: ByteReader): AddOperation {
  const flags = reader.u8();
  if (flags === 0 || flags > knownFlags) throw new DecodeError(`an addition has the unknown flags ${flags}`);
  return {
    type: "add",
    key: reader.bytes(),
    by: reader.i64(),
    min: (flags & minFlag) === 0 ? undefined : reader.i64(),
    max: (flags & maxFlag) === 0 ? undefined : reader.i64(),
    ttlMs: (flags & ttlFlag) === 0 ? undefined : decodeTtl(reader),
  };
}

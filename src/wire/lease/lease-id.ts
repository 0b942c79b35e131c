import { type ByteReader, DecodeError } from "../../lib/codec.ts";
import { ttlMsMax, ttlMsMin } from "../state-limits.ts";

/**
 * Returns a new lease id: 2^60, plus 10 bits of the present second and 52 bits of `random`. The keys of a lock end in such
 * ids. With the time first, the tombstones of its past contenders lie together, and a scan jumps over them.
 */
export function leaseIdAt(wallMs: number, random: bigint): bigint {
  const second = BigInt(Math.floor(wallMs / 1000) & 0x3ff);
  return (1n << 60n) + (second << 52n) + BigInt.asUintN(52, random);
}

export const leaseIdBytes = 8;
/** The placeholder id for "no lease", used when a transaction compares the lease of a key. */
export const noLease = "0000000000000000";

/** Reads the time to live of a lease or a key, in ms. Throws DecodeError when it is outside of the limits. */
export function decodeTtl(reader: ByteReader): number {
  const ttlMs = reader.varint();
  if (ttlMs >= ttlMsMin && ttlMs <= ttlMsMax) return ttlMs;
  throw new DecodeError(`a TTL is ${ttlMs} ms, wanted ${ttlMsMin} ms to 10 years`);
}

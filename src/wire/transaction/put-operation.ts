/**
 * The encoding of a put inside a transaction. `PutOperation` and `PutExpiry` explain the fields.
 *
 *     put := flags u8, key bytes, [value bytes], [lease id], [ttlMs varint | atMs varint]
 *
 * `flags` is a sum, with at most one number from each line:
 *
 *     1: return the previous record
 *     2: keep the current value (`value` is omitted)
 *     4: `lease` is present      8: keep the current lease
 *     16: `ttlMs` is present     32: `atMs` is present      48: keep the current expiry
 *     64: pin the key to its lease; only together with 4
 *
 * A put that keeps the value is a **touch**: it changes only the lease or the expiry, and the key gets a new revision.
 * Example, "a" keeps its value and its lease, and expires in 300 ms: 1A 01 61 AC 02.
 */

import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { checkTime } from "../command-head.ts";
import type { FeatureLevel } from "../feature-level.ts";
import { historyLevel, leaseLevel, wideLevel } from "../feature-level.ts";
import { decodeTtl } from "../lease/lease-id.ts";

/**
 * When a key expires:
 * - `ttlMs`: this many ms after the transaction.
 * - `atMs`: at this wall time, in ms since 1970. If the time has passed, the put deletes the key.
 * - "keep": the key keeps its current expiry time.
 */
export type PutExpiry = { readonly ttlMs: number } | { readonly atMs: number } | "keep";

export interface PutOperation {
  readonly type: "put";
  readonly key: Bytes;
  /**
   * The new value, or undefined to keep the current one. If it is undefined and the key does not exist, the operation fails
   * with ErrNoKey.
   */
  readonly value: Bytes | undefined;
  readonly returnsPrevious: boolean;
  /**
   * The lease to attach the key to (16 hexadecimal digits), or "keep" for its current lease. If omitted, the put detaches
   * the key from its lease. Attaching may fail with ErrNoLease or ErrLeaseLimit.
   */
  readonly lease?: string | undefined;
  /**
   * Pins the key to `lease`: until the key is deleted, a put that names no lease leaves it attached. Locks pin their keys,
   * so that no put can make a lock outlive its holder.
   */
  readonly isPinned?: boolean | undefined;
  /** When the key expires. If omitted, the put removes the key's time to live. */
  readonly expiry?: PutExpiry | undefined;
}

const returnsPreviousFlag = 1;
const keepsValueFlag = 2;
const [leaseFlag, keepsLeaseFlag, leaseFlags] = [4, 8, 12];
const [ttlFlag, atFlag, expiryFlags] = [16, 32, 48];
const pinnedFlag = 64;
const knownFlags = 127;

export function levelOfPut({ lease, expiry, isPinned }: PutOperation): FeatureLevel {
  if (isPinned === true) return wideLevel;
  return lease !== undefined || expiry !== undefined ? leaseLevel : historyLevel;
}

export function encodePutOperation(writer: ByteWriter, put: PutOperation): void {
  const { value, lease, expiry } = put;
  let flags = (put.returnsPrevious ? returnsPreviousFlag : 0) | (value === undefined ? keepsValueFlag : 0);
  if (lease !== undefined) flags |= lease === "keep" ? keepsLeaseFlag : leaseFlag;
  if (expiry === "keep") flags |= expiryFlags;
  else if (expiry !== undefined) flags |= "ttlMs" in expiry ? ttlFlag : atFlag;
  writer.u8(put.isPinned === true ? flags | pinnedFlag : flags);
  writer.bytes(put.key);
  if (value !== undefined) writer.bytes(value);
  if (lease !== undefined && lease !== "keep") writer.id(lease);
  if (typeof expiry === "object") writer.varint("ttlMs" in expiry ? expiry.ttlMs : expiry.atMs);
}

/** Decodes the output of `encodePutOperation`. Throws DecodeError. */
export function decodePutOperation(reader: ByteReader): PutOperation {
  const flags = decodeFlags(reader);
  const put: PutOperation = {
    type: "put",
    returnsPrevious: (flags & returnsPreviousFlag) !== 0,
    key: reader.bytes(),
    value: (flags & keepsValueFlag) === 0 ? reader.bytes() : undefined,
    lease: decodeLease(reader, flags),
    expiry: decodeExpiry(reader, flags),
  };
  return (flags & pinnedFlag) === 0 ? put : { ...put, isPinned: true };
}

/** Validates an encoded put, and returns the feature level that it needs. Throws like `decodePutOperation`. */
export function checkPutOperation(reader: ByteReader): number {
  const flags = decodeFlags(reader);
  reader.skip();
  if ((flags & keepsValueFlag) === 0) reader.skip();
  decodeLease(reader, flags);
  decodeExpiry(reader, flags);
  if ((flags & pinnedFlag) !== 0) return wideLevel;
  return (flags & (leaseFlags | expiryFlags)) === 0 ? historyLevel : leaseLevel;
}

function decodeFlags(reader: ByteReader): number {
  const flags = reader.u8();
  const pinsToNothing = (flags & (pinnedFlag | leaseFlag)) === pinnedFlag;
  if (flags <= knownFlags && (flags & leaseFlags) !== leaseFlags && !pinsToNothing) return flags;
  throw new DecodeError(`a put has the unknown flags ${flags}`);
}

function decodeLease(reader: ByteReader, flags: number): string | undefined {
  if ((flags & keepsLeaseFlag) !== 0) return "keep";
  return (flags & leaseFlag) === 0 ? undefined : reader.id();
}

function decodeExpiry(reader: ByteReader, flags: number): PutExpiry | undefined {
  const kind = flags & expiryFlags;
  if (kind === ttlFlag) return { ttlMs: decodeTtl(reader) };
  if (kind === atFlag) return { atMs: checkTime(reader.varint()) };
  return kind === 0 ? undefined : "keep";
}

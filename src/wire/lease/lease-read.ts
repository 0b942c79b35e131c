/**
 * The requests that list leases, or the keys attached to a lease. They are `RangeRead`s (../range-read.ts), and are answered
 * in pages.
 *
 * - `leases` scans a range of lease ids. Each returned row is: the byte 1, id, ttlMs varint, remainingMs varint,
 *   keyCount varint.
 * - `lease-keys` scans the keys attached to leases. Each bound of its range is a lease id followed by a key. It returns
 *   ordinary pages of keys.
 *
 * Leases have no history, so each page shows the state at the time when that page is read. A lease that exists from the
 * first page to the last appears on exactly one page.
 *
 * Example, the row of a lease with a time to live of 300 ms, 100 ms left and two keys: 01 0123456789ABCDEF AC 02 64 02.
 */

import { type Bytes, fromHex } from "../../lib/bytes.ts";
import { type ByteReader, DecodeError } from "../../lib/codec.ts";
import { rangeOfPrefix } from "../key-range.ts";
import { pageEnd, type RangeRead, recordRow } from "../range-read.ts";

export interface ListedLease {
  /** The id of the lease: 16 hexadecimal digits. */
  readonly id: string;
  /** The lease's full time to live, in ms. Each renewal restarts it. */
  readonly ttlMs: number;
  /** Without a renewal the lease ends after about this many milliseconds. */
  readonly remainingMs: number;
  readonly keyCount: number;
}

export interface LeasePage {
  readonly leases: readonly ListedLease[];
  /** The encoded request for the next page; undefined when this is the last page. */
  readonly next: Bytes | undefined;
}

/** Builds a request that looks up the lease `id` (16 hexadecimal digits). Without `id`, it lists all leases in id order. */
export function leasesRead(id = ""): RangeRead {
  return {
    reads: "leases",
    isReverse: false,
    revision: 0,
    limit: 0,
    bytesMax: 0,
    keys: rangeOfPrefix(fromHex(id)!),
  };
}

/** Builds a request that lists the keys attached to the lease `id`, or without it to any lease. */
export function leaseKeysRead(id = ""): RangeRead {
  return { ...leasesRead(id), reads: "lease-keys" };
}

/** Decodes the answer to `leasesRead`. Throws DecodeError. */
export function decodeLeasePage(reader: ByteReader): LeasePage {
  reader.varint();
  const leases: ListedLease[] = [];
  for (let mark = reader.u8(); mark !== pageEnd; mark = reader.u8()) {
    if (mark !== recordRow) throw new DecodeError(`a page of leases has the unknown mark ${mark}`);
    leases.push({
      id: reader.id(),
      ttlMs: reader.varint(),
      remainingMs: reader.varint(),
      keyCount: reader.varint(),
    });
  }
  reader.varint();
  return { leases, next: reader.u8() === 0 ? undefined : reader.bytes() };
}

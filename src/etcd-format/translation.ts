/** Translates between etcd's forms of keys, ranges, leases and queries, and kvraft's. */

import type { Bytes } from "../lib/bytes.ts";
import { type KeyRange, rangeOfKey } from "../wire/key-range.ts";
import type { KeyRecord } from "../wire/key-record.ts";
import { type Query, queryOf } from "../wire/query.ts";
import { ttlMsMax } from "../wire/state-limits.ts";
import { errors } from "./errors.ts";
import type { Draft, Message } from "./wire/messages.ts";

/** Without an end, the range is one key. The end "\0" is open. */
export function keyRangeOf({ key, rangeEnd }: { readonly key: Bytes; readonly rangeEnd: Bytes }): KeyRange {
  if (rangeEnd.length === 0) return rangeOfKey(key);
  return { start: key, end: rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : rangeEnd };
}

/** No revision, limit or version reaches 2^52, so a greater number means the same as that one. */
export function numberOf(value: bigint): number {
  return Math.max(0, Math.min(Number(value), 2 ** 52));
}

/** Converts an etcd lease id, a signed 64-bit number, to kvraft's form: the same bits in hexadecimal. */
export function leaseOf(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, "0");
}

export function idOf(lease: string): bigint {
  return BigInt.asIntN(64, BigInt(`0x${lease}`));
}

/** Converts a TTL of etcd, which may be 285 years, to the nearest one that kvraft can hold. */
export function ttlMsOf(seconds: bigint | number): number {
  return Math.min(Number(seconds) * 1000, ttlMsMax);
}

export function shortenedTtlWarning(lease: string): string {
  return `etcd has leases with a TTL of over 10 years, such as ${lease}. In kvraft their TTL is 10 years`;
}

export function keyValueOf(
  key: Bytes,
  { value, created, modified, count, lease }: KeyRecord,
  showsLease = true,
): Draft<"KeyValue"> {
  return {
    key,
    value,
    createRevision: created,
    modRevision: modified,
    version: count,
    lease: lease === undefined || !showsLease ? 0 : idOf(lease),
  };
}

const sortTargets = ["key", "count", "created", "modified", "value"] as const;
const [unsorted, descending] = [0, 2];

/** Throws an EtcdError for an invalid request. A negative revision is read as the present one. */
export function queryOfRange(request: Message<"RangeRequest">): Query {
  const { key, sortOrder, minCreateRevision, maxCreateRevision, minModRevision, maxModRevision } = request;
  const sortBy = sortTargets[request.sortTarget];
  if (key.length === 0) throw errors.emptyKey;
  if (sortBy === undefined || sortOrder < unsorted || sortOrder > descending) throw errors.invalidSort;
  const limit = numberOf(request.limit);
  const hasBounds = (minCreateRevision | maxCreateRevision | minModRevision | maxModRevision) !== 0n;
  // A negative upper bound must match no key. Use 1 for it, because no key has revision 1.
  const maxOf = (bound: bigint) => (bound < 0n ? 1 : numberOf(bound));
  return queryOf(keyRangeOf(request), {
    reads: request.countOnly ? "count" : request.keysOnly ? "heads" : "records",
    revision: numberOf(request.revision),
    limit,
    sortBy,
    isDescending: sortOrder === descending,
    // With a target but no order, etcd sorts only the first keys of the range, one more than the limit.
    candidates: sortOrder === unsorted && sortBy !== "key" && !hasBounds && limit > 0 ? limit + 1 : 0,
    createdMin: numberOf(minCreateRevision),
    createdMax: maxOf(maxCreateRevision),
    modifiedMin: numberOf(minModRevision),
    modifiedMax: maxOf(maxModRevision),
  });
}

/** etcd leaves out the lease with the value, unless it has read the value to sort by it. */
export function showsLease({ reads, sortBy }: Query): boolean {
  return reads === "records" || sortBy === "value";
}

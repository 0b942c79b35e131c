import { type Bytes, compareBytes, concatBytes } from "../../lib/bytes.ts";
import type { ByteWriter } from "../../lib/codec.ts";
import type { KeyRange } from "../../wire/key-range.ts";
import { leaseIdBytes } from "../../wire/lease/lease-id.ts";
import { pageEnd, type RangeRead, rangeReadBytes, recordRow } from "../../wire/range-read.ts";
import { attachedPrefix, leasePrefix } from "../keys.ts";
import { mayVisit, type SliceLimits } from "../scan.ts";
import type { State } from "../state.ts";
import { onlyLeaseIn } from "../users/permissions.ts";
import { attachedKeyIn, leaseIdIn, noDeadlineMs } from "./lease-rows.ts";
import type { StoredLease } from "./lease-table.ts";

/**
 * Writes one page of a list of leases, or of the keys attached to them. lease-read.ts describes the format. `leaseMs` is the
 * current time on the clock that the cluster uses to expire leases.
 */
export function writeLeasePage(
  output: ByteWriter,
  { store, leases, revision }: State,
  read: RangeRead,
  limits: SliceLimits,
  leaseMs: number,
): void {
  const { start, end } = read.keys as KeyRange;
  const only = onlyLeaseIn({ start, end });
  if (only !== undefined && read.reads === "lease-keys") {
    output.varint(revision);
    return writeKeysOfLease(output, leases.keysFrom(only, start.subarray(leaseIdBytes)), read, limits);
  }
  if (
    only !== undefined &&
    start.length === leaseIdBytes &&
    (end === undefined || compareBytes(start, end) < 0)
  ) {
    const lease = leases.get(only);
    output.varint(revision);
    if (lease === undefined) return endPage(output, 0, undefined);
    output.u8(recordRow);
    encodeListedLease(output, lease, leaseMs);
    return endPage(output, 1, undefined);
  }
  const prefix = read.reads === "leases" ? leasePrefix : attachedPrefix;
  const last = end === undefined ? Uint8Array.of(prefix + 1) : concatBytes([Uint8Array.of(prefix), end]);
  const startLength = output.length;
  let count = 0;
  let next: Bytes | undefined;
  output.varint(revision);
  const iterator = store.newIterator({ showsDeletions: true, isLazy: true });
  try {
    iterator.seek(concatBytes([Uint8Array.of(prefix), start]));
    for (let visits = 0; iterator.valid() && compareBytes(iterator.key(), last) < 0; iterator.next()) {
      const row = iterator.key();
      if (!mayVisit(visits++, output.length - startLength, limits)) {
        next = rangeReadBytes({ ...read, keys: { start: row.subarray(1), end } });
        break;
      }
      if (iterator.isDeleted()) continue;
      count++;
      output.u8(recordRow);
      if (prefix === attachedPrefix) output.bytes(attachedKeyIn(row));
      else encodeListedLease(output, leases.get(leaseIdIn(row))!, leaseMs);
    }
  } finally {
    iterator.close();
  }
  endPage(output, count, next);
}

/**
 * Writes one page of the keys attached to a lease. `keys` must be sorted, and begin at the start of the read.
 *
 * This function uses the list `keys` instead of scanning the store, because a scan could leak a key name. A scan also visits
 * the tombstones of keys that are no longer attached to the lease. If it stopped at one, the reply would name that key as
 * the start of the next page. The user may have no permission to see that key.
 */
function writeKeysOfLease(
  output: ByteWriter,
  keys: Iterable<Bytes>,
  read: RangeRead,
  { bytesMax }: SliceLimits,
): void {
  const { start, end } = read.keys as KeyRange;
  const id = start.subarray(0, leaseIdBytes);
  const startLength = output.length;
  let count = 0;
  for (const key of keys) {
    const place = concatBytes([id, key]);
    if (end !== undefined && compareBytes(place, end) >= 0) break;
    if (count > 0 && output.length - startLength >= bytesMax)
      return endPage(output, count, rangeReadBytes({ ...read, keys: { start: place, end } }));
    count++;
    output.u8(recordRow);
    output.bytes(key);
  }
  endPage(output, count, undefined);
}

function endPage(output: ByteWriter, count: number, next: Bytes | undefined): void {
  output.u8(pageEnd);
  output.varint(count);
  output.u8(next === undefined ? 0 : 1);
  if (next !== undefined) output.bytes(next);
}

/**
 * Encodes a lease as a `ListedLease`, with the time until it expires. `leaseMs` is the current time on the clock by which
 * leases expire.
 */
function encodeListedLease(
  output: ByteWriter,
  { id, ttlMs, deadlineMs, keyCount }: StoredLease,
  leaseMs: number,
): void {
  output.id(id);
  output.varint(ttlMs);
  output.varint(deadlineMs === noDeadlineMs ? ttlMs : Math.max(0, deadlineMs - leaseMs));
  output.varint(keyCount);
}

/**
 * The rows of leases in the store.
 *
 *     "l", id        ->  ttlMs varint, deadlineMs varint      a lease
 *     "a", id, key   ->  nothing | 1                          a key that is attached to the lease; 1: it is pinned
 *
 * An id has 8 bytes, and at least one of them is not 0. `deadlineMs` is a time on the cluster's lease clock, which stops
 * while no leader can commit. Example, a lease of 100 ms that ends at time 300: 6C 0000000000000001 -> 64 AC 02.
 */
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { ByteReader, ByteWriter, DecodeError } from "../../lib/codec.ts";
import { decodeTtl, leaseIdBytes } from "../../wire/lease/lease-id.ts";
import { commandTimeMsMax } from "../../wire/state-limits.ts";
import { attachedPrefix, leasePrefix } from "../keys.ts";

export const pinnedMark: Bytes = Uint8Array.of(1);
/** The deadline of a lease that only its source can end: on a standby, and after a promotion from etcd. */
export const noDeadlineMs = commandTimeMsMax;
/** The time to live of a lease that had ended when its key was read from the history. */
export const unknownTtlMs = 60_000;

export interface LeaseTimes {
  /** The lease's full time to live, in ms. Each renewal restarts it. */
  readonly ttlMs: number;
  /** The earliest time at which the lease may expire, in ms on the cluster's lease clock. */
  readonly deadlineMs: number;
}

const scratch = new ByteWriter(16);

export function leaseRowKey(id: string): Bytes {
  return rowKey(leasePrefix, id, emptyBytes);
}

export function attachedRowKey(id: string, key: Bytes): Bytes {
  return rowKey(attachedPrefix, id, key);
}

/** Extracts the lease id from a store key made by `leaseRowKey` or `attachedRowKey`. Throws DecodeError. */
export function leaseIdIn(row: Bytes): string {
  if (row.length <= leaseIdBytes) throw new DecodeError("the row of a lease has no id");
  return new ByteReader(row, 1).id();
}

/** Extracts the client's key from a store key made by `attachedRowKey`. */
export function attachedKeyIn(row: Bytes): Bytes {
  return row.slice(1 + leaseIdBytes);
}

export function encodeLeaseTimes({ ttlMs, deadlineMs }: LeaseTimes): Bytes {
  scratch.clear();
  scratch.varint(ttlMs);
  scratch.varint(deadlineMs);
  return scratch.copy();
}

/** Decodes the stored value of a lease. Throws DecodeError. */
export function decodeLeaseTimes(value: Bytes): LeaseTimes {
  const reader = new ByteReader(value);
  const times = { ttlMs: decodeTtl(reader), deadlineMs: reader.varint() };
  reader.end();
  return times;
}

function rowKey(prefix: number, id: string, key: Bytes): Bytes {
  const row = new Uint8Array(1 + leaseIdBytes + key.length);
  row[0] = prefix;
  Buffer.prototype.hexWrite.call(row as Buffer, id, 1, leaseIdBytes);
  row.set(key, 1 + leaseIdBytes);
  return row;
}

/** Lists the locks and elections. The command line and the HTTP API share this. */
import { type Bytes, equalBytes, fromUtf8, toHex } from "../../lib/bytes.ts";
import { isLeaseId } from "../arguments/given-lifetime.ts";
import type { KVClient } from "../kv-client.ts";
import type { ScannedRecord } from "../reads/scanned-record.ts";
import { isQueueName, LockQueue } from "./lock-queue.ts";

type ListingClient = Pick<KVClient, "scan" | "watch" | "getMany" | "leases">;

export interface ListedLock {
  readonly name: Bytes;
  /** The holder and then the waiters. Undefined if they are too large to list. */
  readonly queue: ScannedRecord[] | undefined;
}

const slash = 0x2f;

/**
 * Yields the locks whose keys begin with `prefix`, so "NAME/" also finds the lock NAME. `bytesMax` bounds what is read for
 * each.
 */
export async function* listedLocks(
  client: ListingClient,
  prefix: Bytes,
  bytesMax: number,
): AsyncGenerator<ListedLock, undefined> {
  const seen = new Set<string>();
  for await (const key of contenderKeys(client, prefix)) {
    if (key.lastIndexOf(slash) < Math.max(1, prefix.length - 1)) continue;
    const name = lockNameOf(key);
    if (seen.has(toHex(name))) continue;
    seen.add(toHex(name));
    const queue = await readQueue(client, name, bytesMax);
    if (queue?.length !== 0) yield { name, queue };
  }
}

/** Finds the keys that can belong to a lock: they have a lease, and end in "/" and a lease id (lock-queue.ts). */
async function* contenderKeys(client: ListingClient, prefix: Bytes): AsyncGenerator<Bytes, undefined> {
  const idOf = (key: Bytes): string => fromUtf8(key.subarray(key.lastIndexOf(slash) + 1));
  // The list of all leased keys needs the permission to read all keys.
  if (prefix.length > 0) {
    for await (const { key, lease } of client.scan({ prefix }))
      if (lease !== undefined && isQueueName(idOf(key), lease)) yield key;
    return;
  }
  // etcd's clients leave out the leading zeros of an id. Such ids come first.
  const paddedIds = new Set<string>();
  for await (const { id } of client.leases.list()) {
    if (!id.startsWith("0")) break;
    paddedIds.add(id);
  }
  for await (const key of client.leases.keys())
    if (isLeaseId(idOf(key)) || paddedIds.has(idOf(key).padStart(16, "0"))) yield key;
}

/** Returns the records of a lock's holder and waiters, oldest first. Returns undefined if they are too large to list. */
async function readQueue(
  client: ListingClient,
  name: Bytes,
  bytesMax: number,
): Promise<ScannedRecord[] | undefined> {
  const lock = new LockQueue(client, name);
  // The prefix may also hold any amount of other data. Only a scan finds a key of the queue that has lost its lease.
  const queue =
    (await queueAmong(client.scan({ prefix: lock.prefix }), lock, bytesMax)) ??
    (await queueAmong(leasedRecords(client, lock), lock, bytesMax));
  return queue?.sort((a, b) => a.created - b.created);
}

/** Returns undefined if more records follow after `bytesMax` bytes. */
async function queueAmong(
  records: AsyncIterable<ScannedRecord>,
  lock: LockQueue,
  bytesMax: number,
): Promise<ScannedRecord[] | undefined> {
  const queue: ScannedRecord[] = [];
  let bytes = 0;
  for await (const record of records) {
    if (bytes > bytesMax) return undefined;
    bytes += queueBytesOf([record]);
    if (lock.has(record.key, record)) queue.push(record);
  }
  return queue;
}

/** Yields the records directly below the lock's prefix that have a lease, and whose names can be lease ids. */
async function* leasedRecords(
  client: ListingClient,
  { name }: LockQueue,
): AsyncGenerator<ScannedRecord, undefined> {
  for await (const key of client.leases.keys()) {
    if (
      !equalBytes(lockNameOf(key), name) ||
      !/^\/[0-9a-f]{1,16}$/i.test(fromUtf8(key.subarray(name.length)))
    )
      continue;
    const [record] = await client.getMany([key]);
    if (record !== undefined) yield record;
  }
}

export function queueBytesOf(records: readonly ScannedRecord[]): number {
  return records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

function lockNameOf(key: Bytes): Bytes {
  return key.subarray(0, key.lastIndexOf(slash));
}

import { compare, type KVClient, operations, type ScannedRecord } from "../../client/kv-client.ts";
import { isQueueName, LockQueue } from "../../client/lock/lock-queue.ts";
import { jsonField, recordJson } from "../../json/records.ts";
import { type Bytes, compareBytes, fromUtf8, toHex } from "../../lib/bytes.ts";
import { badRequest, HttpError } from "../../port/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../port/response.ts";
import { httpListBytesMax } from "../api-limits.ts";
import { ListPage } from "./list-page.ts";
import { LockRequest } from "./lock-request.ts";
import { lockLease } from "./parameters.ts";
import type { ApiCall, Route } from "./route.ts";

const ofLock = { path: "/v1/locks/{name}", required: { lease: lockLease } } as const;

export const lockRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/locks",
    name: "listLocks",
    summary: "List the locks and elections, each with its holder and its waiters",
    query: ["limit"],
    responses: { 200: "Locks" },
    answer: listLocks,
  },
  {
    ...ofLock,
    method: "POST",
    name: "lock",
    summary: "Take a lock until its lease ends",
    query: ["lease", "wait", "holder", "encoding"],
    responses: { 200: "HeldLock" },
    counts: "requests for locks",
    answer: lock,
  },
  {
    ...ofLock,
    method: "DELETE",
    name: "unlock",
    summary: "Release a lock, or stop waiting for it. The lease stays",
    query: ["lease", "encoding"],
    responses: { 200: "Revision" },
    answer: unlock,
  },
];

function contenderOf({ client, given: { name, lease } }: ApiCall): { queue: LockQueue; lease: string } {
  if (name!.length === 0) throw badRequest("the name of the lock is empty; add one, as in /v1/locks/backup");
  if (lease === undefined || lease === "keep")
    throw badRequest("a lock needs ?lease=ID; POST /v1/leases?ttl=30s makes a lease");
  return { queue: new LockQueue(client, name!), lease: lease.toLowerCase() };
}

async function lock(call: ApiCall): Promise<HttpResponse> {
  const { queue, lease } = contenderOf(call);
  const fence = await new LockRequest(call, queue, lease).acquire(call.given.wait ?? 0);
  return jsonResponse({ ...jsonField("key", queue.keyOf(lease)), fence });
}

async function unlock(call: ApiCall): Promise<HttpResponse> {
  const { queue, lease } = contenderOf(call);
  const key = queue.keyOf(lease);
  // The library uses the key of an ended lease again, with another lease.
  const isOwn = compare.leaseOf(key).is(lease);
  const { isTrue, revision } = await call.client.transaction().if(isOwn).then(operations.delete(key)).run();
  if (isTrue) return jsonResponse({ revision });
  const text =
    "This lease neither holds the lock nor waits for it; the lock was released, or the lease has ended";
  throw new HttpError(404, "ErrNoKey", text, "done");
}

/**
 * `listLocks` examines at most this many leases. Each lease can cost two reads: one to list its keys, and one to list the
 * holder and the waiters of its lock.
 */
const searchedLeasesMax = 1_000;
const slash = 0x2f;

/**
 * Lists the locks with their holders and waiters. It finds them among the keys that have a lease: such a key belongs to a
 * lock if it ends in "/" and a lease id (client/lock/lock-queue.ts).
 */
async function listLocks(call: ApiCall): Promise<HttpResponse> {
  const page = new ListPage<ScannedRecord[]>(call);
  const seen = new Set<string>();
  let searched = 0;
  for await (const { id, keyCount } of call.client.leases.list()) {
    page.more ||= ++searched > searchedLeasesMax;
    if (page.more) break;
    const lease = keyCount === 0 ? undefined : await call.client.leases.show(id);
    for (const name of lease?.keys.filter((key) => isLockKey(key, id)).map(nameOf) ?? []) {
      if (page.more || seen.has(toHex(name))) continue;
      seen.add(toHex(name));
      const queue = await readQueue(call.client, name);
      if (queue === undefined) page.more = true;
      else if (queue.length > 0) page.add(queue, sizeOf(queue));
    }
  }
  return page.response(() => ({
    locks: page.rows
      .sort(([a], [b]) => compareBytes(nameOf(a!.key), nameOf(b!.key)))
      .map((queue) => {
        const [holder, ...waiters] = queue.map((record) => recordJson(record.key, record));
        return { ...jsonField("name", nameOf(queue[0]!.key)), holder, waiters };
      }),
  }));
}

/**
 * Returns the records of a lock's holder and waiters, oldest first. Returns undefined if the keys and values under the
 * lock's prefix exceed `httpListBytesMax` bytes.
 */
async function readQueue(client: KVClient, name: Bytes): Promise<ScannedRecord[] | undefined> {
  const lock = new LockQueue(client, name);
  const queue: ScannedRecord[] = [];
  let bytes = 0;
  for await (const record of client.scan({ prefix: lock.prefix })) {
    bytes += sizeOf([record]);
    if (bytes > httpListBytesMax) return undefined;
    if (lock.has(record.key, record)) queue.push(record);
  }
  return queue.sort((a, b) => a.created - b.created);
}

function sizeOf(records: readonly ScannedRecord[]): number {
  return records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

function isLockKey(key: Bytes, lease: string): boolean {
  const at = key.lastIndexOf(slash);
  return at > 0 && isQueueName(fromUtf8(key.subarray(at + 1)), lease);
}

function nameOf(key: Bytes): Bytes {
  return key.subarray(0, key.lastIndexOf(slash));
}

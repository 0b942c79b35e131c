import { isLeaseId } from "../../../client/arguments/given-lifetime.ts";
import { compare, type KVClient, operations, type ScannedRecord } from "../../../client/kv-client.ts";
import { LockQueue } from "../../../client/lock/lock-queue.ts";
import { type Bytes, compareBytes, equalBytes, fromUtf8, toHex } from "../../../lib/bytes.ts";
import { badRequest, HttpError } from "../../http1/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { jsonField, recordJson } from "../../json/records.ts";
import { httpListBytesMax } from "../api-limits.ts";
import { ListPage } from "./list-page.ts";
import { LockRequest } from "./lock-request.ts";
import { lockLease } from "./parameters.ts";
import type { ApiCall, Route } from "./route.ts";

const ofLock = { path: "/v1/locks/{name}", required: { lease: lockLease }, isCoordination: true } as const;

export const lockRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/locks",
    name: "listLocks",
    isCoordination: true,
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
    runsEachTime: true,
    answer: lock,
  },
  {
    ...ofLock,
    method: "DELETE",
    name: "unlock",
    summary: "Release a lock, or stop waiting for it. The lease stays",
    query: ["lease", "encoding"],
    isOneCommand: true,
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
  // Check the key's lease, because the client library reuses the key of an ended lease with a new lease.
  const isOwn = compare.leaseOf(key).is(lease);
  const { isTrue, revision } = await call.client
    .transaction(call.writeOptions)
    .if(isOwn)
    .then(operations.delete(key))
    .run();
  if (isTrue) return jsonResponse({ revision });
  const text =
    "This lease neither holds the lock nor waits for it; the lock was released, or the lease has ended";
  throw new HttpError(404, "ErrNoKey", text, "done");
}

const slash = 0x2f;

async function listLocks(call: ApiCall): Promise<HttpResponse> {
  const page = new ListPage<ScannedRecord[]>(call);
  let isIncomplete = false;
  for await (const name of lockNames(call.client)) {
    const queue = await readQueue(call.client, name);
    if (queue === undefined) isIncomplete = true;
    else if (queue.length > 0) page.add(queue, sizeOf(queue));
    if (page.more) break;
  }
  page.more ||= isIncomplete;
  return page.response(() => ({
    locks: page.rows
      .sort(([a], [b]) => compareBytes(nameOf(a!.key), nameOf(b!.key)))
      .map((queue) => {
        const [holder, ...waiters] = queue.map((record) => recordJson(record.key, record));
        return { ...jsonField("name", nameOf(queue[0]!.key)), holder, waiters };
      }),
  }));
}

/** Finds the locks among the keys that have a lease: theirs end in "/" and a lease id (client/lock/lock-queue.ts). */
async function* lockNames({ leases }: KVClient): AsyncGenerator<Bytes, undefined> {
  // etcd's clients leave out the leading zeros of an id. Such ids come first.
  const paddedIds = new Set<string>();
  for await (const { id } of leases.list()) {
    if (!id.startsWith("0")) break;
    paddedIds.add(id);
  }
  const seen = new Set<string>();
  for await (const key of leases.keys()) {
    const at = key.lastIndexOf(slash);
    const id = fromUtf8(key.subarray(at + 1));
    if (at <= 0 || !(isLeaseId(id) || paddedIds.has(id.padStart(16, "0")))) continue;
    const name = nameOf(key);
    if (!seen.has(toHex(name))) yield name;
    seen.add(toHex(name));
  }
}

/** Returns the records of a lock's holder and waiters, oldest first. Returns undefined if they are too large to list. */
async function readQueue(client: KVClient, name: Bytes): Promise<ScannedRecord[] | undefined> {
  const lock = new LockQueue(client, name);
  // The prefix may also hold any amount of other data. Only a scan finds a key of the queue that has lost its lease.
  const queue =
    (await queueAmong(client.scan({ prefix: lock.prefix }), lock)) ??
    (await queueAmong(leasedRecords(client, lock), lock));
  return queue?.sort((a, b) => a.created - b.created);
}

/** Returns undefined if more records follow after `httpListBytesMax` bytes. */
async function queueAmong(
  records: AsyncIterable<ScannedRecord>,
  lock: LockQueue,
): Promise<ScannedRecord[] | undefined> {
  const queue: ScannedRecord[] = [];
  let bytes = 0;
  for await (const record of records) {
    if (bytes > httpListBytesMax) return undefined;
    bytes += sizeOf([record]);
    if (lock.has(record.key, record)) queue.push(record);
  }
  return queue;
}

/** Yields the records directly below the lock's prefix that have a lease, and whose names can be lease ids. */
async function* leasedRecords(
  client: KVClient,
  { name }: LockQueue,
): AsyncGenerator<ScannedRecord, undefined> {
  for await (const key of client.leases.keys()) {
    if (!equalBytes(nameOf(key), name) || !/^\/[0-9a-f]{1,16}$/i.test(fromUtf8(key.subarray(name.length))))
      continue;
    const [record] = await client.getMany([key]);
    if (record !== undefined) yield record;
  }
}

function sizeOf(records: readonly ScannedRecord[]): number {
  return records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

function nameOf(key: Bytes): Bytes {
  return key.subarray(0, key.lastIndexOf(slash));
}

import type { KVClient, ListedLease, ScannedRecord } from "../../client/kv-client.ts";
import { isQueueName, LockQueue } from "../../client/lock/lock-queue.ts";
import { jsonField, recordJson } from "../../json/records.ts";
import { type Bytes, compareBytes, fromUtf8, toHex } from "../../lib/bytes.ts";
import { badRequest, HttpError } from "../../port/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../port/response.ts";
import { listBytesMax } from "../api-limits.ts";
import { largeJsonResponse } from "./large-json.ts";
import { ListPage } from "./list-page.ts";
import { leaseTtl } from "./parameters.ts";
import type { ApiCall, Route } from "./route.ts";

export const leaseRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/leases",
    name: "listLeases",
    summary: "List the leases in the order of their ids",
    query: ["limit"],
    responses: { 200: "Leases" },
    answer: async (call) => {
      const page = new ListPage<ListedLease>(call);
      for await (const lease of call.client.leases.list()) if (!page.add(lease, 0)) break;
      return page.response(() => ({ leases: page.rows }));
    },
  },
  {
    method: "POST",
    path: "/v1/leases",
    name: "grantLease",
    summary: "Make a lease",
    query: ["ttl"],
    required: { ttl: leaseTtl },
    responses: { 201: "Lease" },
    answer: async ({ client, given: { ttl: ttlMs } }) => {
      if (typeof ttlMs !== "number") throw badRequest("a lease needs a time to live, such as ?ttl=30s");
      return jsonResponse({ id: await client.leases.grant({ ttlMs }), ttlMs }, 201);
    },
  },
  {
    method: "GET",
    path: "/v1/leases/{id}",
    name: "showLease",
    summary: "Show a lease with its keys",
    responses: { 200: "Lease" },
    answer: async (call) => {
      const lease = (await call.client.leases.show(call.given.id!)) ?? noLease();
      return largeJsonResponse(call, () => ({
        ...lease,
        keys: lease.keys.map((key) => jsonField("key", key)),
      }));
    },
  },
  {
    method: "DELETE",
    path: "/v1/leases/{id}",
    name: "revokeLease",
    summary: "End a lease, and delete its keys",
    responses: { 200: "Done" },
    answer: async ({ client, given }) =>
      jsonResponse({ ok: (await client.leases.revoke(given.id!)) || noLease() }),
  },
  {
    method: "POST",
    path: "/v1/leases/{id}/renew",
    name: "renewLease",
    summary: "Start the time to live of a lease again",
    responses: { 200: "Lease" },
    answer: async ({ client, given: { id } }) =>
      jsonResponse({ id, ttlMs: (await client.leases.renew(id!)) ?? noLease() }),
  },
  {
    method: "GET",
    path: "/v1/locks",
    name: "listLocks",
    summary: "List the locks and elections, each with its holder and its waiters",
    query: ["limit"],
    responses: { 200: "Locks" },
    answer: listLocks,
  },
];

function noLease(): never {
  throw new HttpError(404, "ErrNoLease", "The lease has expired, was revoked, or never existed", "done");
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
 * lock's prefix exceed `listBytesMax` bytes.
 */
async function readQueue(client: KVClient, name: Bytes): Promise<ScannedRecord[] | undefined> {
  const lock = new LockQueue(client, name);
  const queue: ScannedRecord[] = [];
  let bytes = 0;
  for await (const record of client.scan({ prefix: lock.prefix })) {
    bytes += sizeOf([record]);
    if (bytes > listBytesMax) return undefined;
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

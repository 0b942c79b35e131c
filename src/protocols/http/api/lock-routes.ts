import { compare, operations, type ScannedRecord } from "../../../client/kv-client.ts";
import { listedLocks, queueBytesOf } from "../../../client/lock/listed-locks.ts";
import { LockQueue } from "../../../client/lock/lock-queue.ts";
import { type Bytes, compareBytes, emptyBytes } from "../../../lib/bytes.ts";
import type { ChangeOrigin } from "../../../wire/history/origin.ts";
import { badRequest, HttpError } from "../../http1/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { jsonField, lockJson } from "../../json/records.ts";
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
    query: ["prefix", "limit", "encoding"],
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

async function listLocks(call: ApiCall): Promise<HttpResponse> {
  const page = new ListPage<{ name: Bytes; queue: ScannedRecord[]; origin: ChangeOrigin }>(call);
  const locks = listedLocks(call.client, call.given.prefix ?? emptyBytes, httpListBytesMax);
  let isIncomplete = false;
  for await (const { name, queue } of locks) {
    if (queue === undefined) isIncomplete = true;
    else {
      const origin = await call.host.originOf(call, queue[0]!.key, queue[0]!.created);
      if (!page.add({ name, queue, origin }, queueBytesOf(queue))) break;
    }
  }
  page.more ||= isIncomplete;
  return page.response(() => ({
    locks: page.rows
      .sort((a, b) => compareBytes(a.name, b.name))
      .map(({ name, queue, origin }) => lockJson(name, queue, origin)),
  }));
}

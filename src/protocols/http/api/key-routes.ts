import { lifetimeOf } from "../../../client/arguments/given-lifetime.ts";
import type { KeyRecord } from "../../../client/kv-client.ts";
import { hasCode, KVError } from "../../../client/kv-error.ts";
import { deleteOf, putOf, transactionOf } from "../../../client/writes/compound-writes.ts";
import { reusedNumber } from "../../../client/writes/stamped-write.ts";
import { NewTransaction } from "../../../client/writes/transaction-builder.ts";
import { isUtf8 } from "../../../env/is-utf8.ts";
import { type Bytes, emptyBytes } from "../../../lib/bytes.ts";
import { rangeOfPrefix } from "../../../wire/key-range.ts";
import type { Relation, TxnComparison } from "../../../wire/transaction/comparison.ts";
import { isReadOnly, type Transaction, type TxnOperation } from "../../../wire/transaction/transaction.ts";
import type { TransactionResult } from "../../../wire/transaction/transaction-result.ts";
import { badRequest, HttpError } from "../../http1/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { resultJson } from "../../json/transaction-result.ts";
import { hasIdempotencyKey, isRepeatable, notHonoured } from "./idempotency.ts";
import { largeJsonResponse } from "./large-json.ts";
import { type Tags, tagsOf } from "./preconditions.ts";
import type { ApiCall, Route } from "./route.ts";
import { transactionIn } from "./transaction-body.ts";

/** A put waits at most this many ms for this member to have the newest permissions. */
const permissionsMsMax = 500;

const ofKey = { path: "/v1/kv/{key}", headers: ["If-Match", "If-None-Match"] } as const;
const ofWrite = { ...ofKey, isOneCommand: true } as const;

export const keyRoutes: readonly Route[] = [
  {
    ...ofKey,
    method: "GET",
    name: "get",
    kind: "get",
    summary: "Read the value of a key. The headers have its revisions, its lease and its expiry",
    query: ["revision", "stale", "encoding"],
    responses: { 200: "application/octet-stream", 304: "" },
    answer: get,
  },
  {
    ...ofWrite,
    method: "PUT",
    name: "put",
    kind: "put",
    summary: "Set the value of a key",
    query: ["ttl", "lease", "encoding"],
    body: "application/octet-stream",
    responses: { 200: "Revision", 201: "Revision" },
    answer: put,
  },
  {
    ...ofWrite,
    method: "DELETE",
    name: "delete",
    kind: "delete",
    summary: "Delete a key",
    query: ["encoding"],
    responses: { 200: "Revision" },
    answer: deleteKey,
  },
  {
    method: "DELETE",
    path: "/v1/kv",
    name: "deletePrefix",
    kind: "delete",
    summary: "Delete the keys with a prefix. More than 10,000 keys take several transactions",
    query: ["prefix", "all", "encoding"],
    isOneCommand: true,
    responses: { 200: "Deleted" },
    answer: deletePrefix,
  },
  {
    method: "POST",
    path: "/v1/txn",
    name: "transaction",
    kind: "transaction",
    summary: "Run a transaction. A false condition is no error: the field branch says which branch ran",
    isOneCommand: true,
    body: "Transaction",
    responses: { 200: "TransactionResult" },
    answer: transaction,
  },
];

/** Returns the read option for a revision, or no option if `revision` is undefined. */
export function atRevision(revision: number | undefined): { readonly revision?: number } {
  return revision === undefined ? {} : { revision };
}

async function get({ client, given, headers }: ApiCall): Promise<HttpResponse> {
  const [match, noneMatch] = [tagsOf(headers, "If-Match"), tagsOf(headers, "If-None-Match")];
  const { rows, revision } = await client.pageOfKey(given.key!, given.revision ?? 0);
  const record = rows[0];
  if (record === undefined) throw noKey(revision);
  if (match !== undefined && !matches(match, record)) throw conditionFalse(revision);
  if (noneMatch !== undefined && matches(noneMatch, record))
    return { status: 304, headers: withRecord({}, record, revision), body: "" };
  // Without a charset, some clients guess one, and garble the text.
  const type = isUtf8(record.value) ? "application/octet-stream; charset=utf-8" : "application/octet-stream";
  return { status: 200, headers: withRecord({ "Content-Type": type }, record, revision), body: record.value };
}

function matches(tags: Tags, { modified }: KeyRecord): boolean {
  return tags === "*" || tags.includes(modified);
}

function withRecord(
  headers: Record<string, string>,
  { created, modified, count, lease, expires }: KeyRecord,
  revision: number,
): Record<string, string> {
  headers["ETag"] = `"${modified}"`;
  headers["Kvraft-Revision"] = `${revision}`;
  headers["Kvraft-Created"] = `${created}`;
  headers["Kvraft-Modified"] = `${modified}`;
  headers["Kvraft-Count"] = `${count}`;
  if (lease !== undefined) headers["Kvraft-Lease"] = lease;
  if (expires !== undefined) headers["Kvraft-Expires"] = new Date(expires).toISOString();
  return headers;
}

async function put(call: ApiCall): Promise<HttpResponse> {
  const { given, body } = call;
  const key = given.key!;
  const write = putOf(key, body, lifetimeOf({ ttlMs: given.ttl, lease: given.lease }));
  // A put that creates the key must get HTTP status 201. The put could return the key's previous record instead of this
  // test. But the servers store each result in order to answer retries, and a record may be too large to store.
  const exists = testOf(modified(key, "not-equal", 0));
  // The test needs read permission. The result keeps its form, because a repeat may come with other permissions.
  const withoutTest = () => run(call, transactionOf([], [testOf(), write]), "put");
  const isTested = mayRead(call) || isConditional(call) || (await mayReadNow(call));
  const done = await (isTested ? tryConditions(call, [exists, write], []) : withoutTest()).catch(
    (error: unknown) => {
      const isRefused =
        error instanceof KVError && error.code === "ErrPermission" && error.outcome === "refused";
      if (!isRefused || !isTested || isConditional(call)) throw error;
      // The user has lost the permission, and this member does not know that yet.
      return withoutTest();
    },
  );
  if (!done.isTrue) throw conditionFalse(done.revision);
  return written(done.revision, done.results[0]!.transaction!.isTrue ? 200 : 201);
}

/** Judges by this member's copy of the users. The leader decides. */
function mayRead({ host, login, given }: ApiCall): boolean {
  return host.server?.services.member?.authorizer.rightsOf(login).mayUse("read", given.key!) !== false;
}

/** The user may have got the permission just now, and would then miss the status 201. */
async function mayReadNow(call: ApiCall): Promise<boolean> {
  return (await call.host.server?.services.catchUp(permissionsMsMax)) === true && mayRead(call);
}

function written(revision: number, status: number): HttpResponse {
  return jsonResponse({ revision }, status, { ETag: `"${revision}"`, "Kvraft-Revision": `${revision}` });
}

async function deleteKey(call: ApiCall): Promise<HttpResponse> {
  const key = call.given.key!;
  // A missing key gets 404 whatever the conditions say (RFC 9110, 13.2.1). Only a conditional delete needs this read.
  const { isTrue, results, revision } = await tryConditions(
    call,
    [deleteOf(key)],
    isConditional(call) ? [testOf(modified(key, "equal", 0))] : [],
  );
  if (!isTrue) throw results[0]!.transaction!.isTrue ? noKey(revision) : conditionFalse(revision);
  if (results[0]!.status !== "OK") throw noKey(revision);
  return jsonResponse({ revision }, 200, { "Kvraft-Revision": `${revision}` });
}

async function deletePrefix(call: ApiCall): Promise<HttpResponse> {
  const { prefix = emptyBytes, all } = call.given;
  // An empty prefix is mostly an unset variable of a script.
  if (prefix.length === 0 && all !== true)
    throw badRequest("prefix is empty or missing; give one, or add all=1 to delete all keys");
  if (!isRepeatable(call)) {
    const revisions: number[] = [];
    const onRevision = (revision: number) => revisions.push(revision);
    return jsonResponse({ deleted: await call.client.deleteRange({ prefix }, { onRevision }), revisions });
  }
  const deletion = { type: "delete-range", range: rangeOfPrefix(prefix), returnsPrevious: false } as const;
  const { results, revision } = await run(call, transactionOf([], [deletion])).catch((error: unknown) => {
    // A client with a session needs the code in order to divide the range, and the outcome for its next number.
    const isRefused = hasCode(error, "ErrTooMuch") && hasIdempotencyKey(call);
    throw isRefused ? notHonoured(call, "a deletion that needs several transactions") : error;
  });
  const deleted = results[0]!.count;
  return jsonResponse({ deleted, revisions: deleted === 0 ? [] : [revision] });
}

async function transaction(call: ApiCall): Promise<HttpResponse> {
  const asked = await transactionIn(call);
  call.host.server?.services.counter?.touchAll(call.metered, asked);
  const done = await (hasIdempotencyKey(call) && isReadOnly(asked)
    ? NewTransaction.run(call.client.transaction(), asked)
    : run(call, asked));
  call.host.server?.services.counter?.decided(call.metered, asked, done);
  return largeJsonResponse(call, () => resultJson(asked, done), { "Kvraft-Revision": `${done.revision}` });
}

async function run(
  { client, writeOptions }: ApiCall,
  asked: Transaction,
  name?: string,
): Promise<TransactionResult & { readonly revision: number }> {
  const done = await NewTransaction.run(client.transaction(writeOptions), asked, name);
  if (!done.isTrue && asked.comparisons.length === 0) throw reusedNumber(name ?? "run the transaction");
  return done;
}

/**
 * Runs a write under the conditions of its request, and returns the result of the last try. A transaction cannot say "or",
 * so each ETag of If-Match gets its own. The revision of a key only rises, so tries in rising order cannot miss it.
 */
async function tryConditions(
  call: ApiCall,
  ifTrue: readonly TxnOperation[],
  ifFalse: readonly TxnOperation[],
): Promise<TransactionResult & { readonly revision: number }> {
  const tries = conditionsOf(call.given.key!, call.headers);
  if (tries.length > 1 && isRepeatable(call))
    throw notHonoured(call, "a write with several ETags in If-Match", "send one ETag");
  for (let at = 0; ; at++) {
    const asked = { continuesAfterFailure: false, comparisons: tries[at]!, ifTrue, ifFalse };
    const done = await run(call, asked);
    if (done.isTrue) return done;
    if (at < tries.length - 1) continue;
    call.host.server?.services.counter?.decided(call.metered, asked, done);
    return done;
  }
}

/** Returns the comparisons of each try. There is at least one try. */
function conditionsOf(key: Bytes, headers: ApiCall["headers"]): TxnComparison[][] {
  const [match, noneMatch = []] = [tagsOf(headers, "If-Match"), tagsOf(headers, "If-None-Match")];
  const others =
    noneMatch === "*" ? [modified(key, "equal", 0)] : noneMatch.map((tag) => modified(key, "not-equal", tag));
  if (match === undefined) return [others];
  if (match === "*") return [[modified(key, "not-equal", 0), ...others]];
  // No ETag can match. Still run a transaction that is always false, to check the permission and get the revision.
  if (match.length === 0) return [[modified(key, "equal", 0), modified(key, "not-equal", 0)]];
  return match.map((tag) => [modified(key, "equal", tag), ...others]);
}

/** Compares the revision of a key's last change, which is 0 for a missing key. */
function modified(keys: Bytes, relation: Relation, operand: number): TxnComparison {
  return { subject: "modified", relation, keys, operand };
}

function isConditional({ headers }: ApiCall): boolean {
  return headers.has("if-match") || headers.has("if-none-match");
}

/** Returns an operation whose result says in `isTrue` whether all comparisons are true. */
function testOf(...comparisons: TxnComparison[]): TxnOperation {
  return { type: "transaction", transaction: transactionOf(comparisons, []) };
}

function noKey(revision: number): HttpError {
  return at(revision, new HttpError(404, "ErrNoKey", "The key does not exist", "done"));
}

function conditionFalse(revision: number): HttpError {
  const text = "The condition is false, and nothing was changed; read the key again for its present ETag";
  return at(revision, new HttpError(412, "ConditionFalse", text, "done"));
}

function at(revision: number, error: HttpError): HttpError {
  error.headers["Kvraft-Revision"] = `${revision}`;
  return error;
}

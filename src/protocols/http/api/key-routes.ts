import { type Comparison, compare, type KeyRecord, operations } from "../../../client/kv-client.ts";
import { KVError } from "../../../client/kv-error.ts";
import { NewTransaction } from "../../../client/writes/transaction-builder.ts";
import { isUtf8 } from "../../../env/is-utf8.ts";
import { emptyBytes, successorOf } from "../../../lib/bytes.ts";
import { KvraftError } from "../../../lib/error.ts";
import { badRequest, HttpError } from "../../http1/http-error.ts";
import { type HeaderFields, type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { parseTransaction } from "../../json/transaction.ts";
import { resultJson } from "../../json/transaction-result.ts";
import { largeJsonResponse } from "./large-json.ts";
import { type Tags, tagsOf } from "./preconditions.ts";
import type { ApiCall, Route } from "./route.ts";

const ofKey = { path: "/v1/kv/{key}", headers: ["If-Match", "If-None-Match"] } as const;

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
    ...ofKey,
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
    ...ofKey,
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
    responses: { 200: "Deleted" },
    answer: deletePrefix,
  },
  {
    method: "POST",
    path: "/v1/txn",
    name: "transaction",
    kind: "transaction",
    summary: "Run a transaction. A false condition is no error: the field branch says which branch ran",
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
  // Read the key with a scan, because `getRecord` does not return the database revision, which the response needs.
  const scan = client.scan({
    ...atRevision(given.revision),
    start: given.key!,
    end: successorOf(given.key!),
    limit: 1,
  });
  const [record] = await Array.fromAsync(scan);
  const revision = scan.revision!;
  if (record === undefined) throw noKey(revision);
  const matches = (tags: Tags) => tags === "*" || tags.includes(record.modified);
  if (match !== undefined && !matches(match)) throw conditionFalse(revision);
  const fields = headersOf(record, revision);
  if (noneMatch !== undefined && matches(noneMatch)) return { status: 304, headers: fields, body: "" };
  // Without a charset, some clients guess one, and garble the text.
  const type = `application/octet-stream${isUtf8(record.value) ? "; charset=utf-8" : ""}`;
  return { status: 200, headers: { "Content-Type": type, ...fields }, body: record.value };
}

function headersOf({ created, modified, count, lease, expires }: KeyRecord, revision: number): HeaderFields {
  return {
    ETag: `"${modified}"`,
    "Kvraft-Revision": `${revision}`,
    "Kvraft-Created": `${created}`,
    "Kvraft-Modified": `${modified}`,
    "Kvraft-Count": `${count}`,
    ...(lease !== undefined && { "Kvraft-Lease": lease }),
    ...(expires !== undefined && { "Kvraft-Expires": new Date(expires).toISOString() }),
  };
}

async function put(call: ApiCall): Promise<HttpResponse> {
  const { client, given, body } = call;
  const key = given.key!;
  const lifetime = { ttlMs: given.ttl, lease: given.lease };
  // This nested transaction only tests whether the key is new, because a put that creates the key must get HTTP status 201.
  // The put could return the key's previous record instead. But the servers store each result in order to answer retries,
  // and a result that contains a record may be too large to store.
  const isNew = isMissing(call);
  try {
    const done = await tryConditions(call, (conditions) =>
      client
        .transaction()
        .if(...conditions)
        .then(isNew, operations.put(key, body, lifetime))
        .run(),
    );
    if (!done.isTrue) throw conditionFalse(done.revision);
    return written(done.revision, done.results[0].isTrue ? 201 : 200);
  } catch (error) {
    // The `isNew` test above needs read permission. If the user has only write permission, retry as a plain put.
    if (
      !(error instanceof KVError && error.code === "ErrPermission") ||
      error.outcome !== "refused" ||
      isConditional(call)
    )
      throw error;
    return written(await client.put(key, body, lifetime), 200);
  }
}

function written(revision: number, status: number): HttpResponse {
  return jsonResponse({ revision }, status, { ETag: `"${revision}"`, "Kvraft-Revision": `${revision}` });
}

async function deleteKey(call: ApiCall): Promise<HttpResponse> {
  // A missing key gets 404 whatever the conditions say (RFC 9110, 13.2.1). Only a conditional delete needs this read.
  const otherwise = isConditional(call) ? [isMissing(call)] : [];
  const done = await tryConditions(call, (conditions) =>
    call.client
      .transaction()
      .if(...conditions)
      .then(operations.delete(call.given.key!))
      .else(...otherwise)
      .run(),
  );
  const { revision } = done;
  if (!done.isTrue) throw done.results[0]!.isTrue ? noKey(revision) : conditionFalse(revision);
  if (!done.results[0]) throw noKey(revision);
  return jsonResponse({ revision }, 200, { "Kvraft-Revision": `${revision}` });
}

async function deletePrefix({ client, given: { prefix = emptyBytes, all } }: ApiCall): Promise<HttpResponse> {
  // An empty prefix is mostly an unset variable of a script.
  if (prefix.length === 0 && all !== true)
    throw badRequest("prefix is empty or missing; give one, or add all=1 to delete all keys");
  return jsonResponse({ deleted: await client.deleteRange({ prefix }) });
}

async function transaction(call: ApiCall): Promise<HttpResponse> {
  const { client, body, turns } = call;
  const asked = await turns
    .run(() => parseTransaction(body))
    .catch((error: unknown) => {
      throw error instanceof KvraftError ? new HttpError(400, "BadRequest", error.message) : error;
    });
  call.host.services.counter?.touchAll(call.metered, asked);
  const done = await NewTransaction.run(client.transaction(), asked);
  return largeJsonResponse(call, () => resultJson(asked, done), { "Kvraft-Revision": `${done.revision}` });
}

/**
 * Runs a write under the conditions of its request, and returns the result of the last try. A transaction cannot say "or",
 * so each ETag of If-Match gets its own. The revision of a key only rises, so tries in rising order cannot miss it.
 */
async function tryConditions<Done extends { readonly isTrue: boolean }>(
  { given, headers }: ApiCall,
  run: (conditions: Comparison[]) => Promise<Done>,
): Promise<Done> {
  const modified = compare.modifiedOf(given.key!);
  const [match, noneMatch = []] = [tagsOf(headers, "If-Match"), tagsOf(headers, "If-None-Match")];
  const others = noneMatch === "*" ? [modified.is(0)] : noneMatch.map(modified.isNot);
  if (match === undefined) return run(others);
  if (match === "*") return run([modified.isNot(0), ...others]);
  // No ETag can match. Still run a transaction that is always false, to check the permission and get the revision.
  if (match.length === 0) return run([modified.is(0), modified.isNot(0)]);
  for (const revision of match.slice(0, -1)) {
    const done = await run([modified.is(revision), ...others]);
    if (done.isTrue) return done;
  }
  return run([modified.is(match.at(-1)!), ...others]);
}

function isConditional({ headers }: ApiCall): boolean {
  return headers.has("if-match") || headers.has("if-none-match");
}

/** Returns an operation whose result says in `isTrue` whether the key of the request is missing. */
function isMissing({ client, given }: ApiCall) {
  return operations.transaction(client.transaction().if(compare.createdOf(given.key!).is(0)).then());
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

import { rangeOf } from "../../../client/arguments/given-range.ts";
import type { KeyVersion, ScannedRecord } from "../../../client/kv-client.ts";
import { PrefixScan } from "../../../client/reads/prefix-scan.ts";
import { presentRevisionOf } from "../../../client/reads/present-revision.ts";
import { type Bytes, compareBytes, emptyBytes, successorOf, toHex } from "../../../lib/bytes.ts";
import { nextPrefixOf, prefixAtDepth } from "../../../lib/key-separators.ts";
import type { ChangeOrigin } from "../../../wire/history/origin.ts";
import type { KeyRange } from "../../../wire/key-range.ts";
import { badRequest } from "../../http1/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../http1/response.ts";
import { jsonField, originJson, recordJson, versionJson } from "../../json/records.ts";
import { columnsDescription, columnsOf, columnsType } from "./columns.ts";
import { atRevision } from "./key-routes.ts";
import { ListPage } from "./list-page.ts";
import type { GivenParameters } from "./parameters.ts";
import { pathPrefixOf } from "./path-prefix.ts";
import type { ApiCall, Route } from "./route.ts";

interface Bounds {
  readonly start: Bytes;
  readonly end?: Bytes;
}

export const listRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/kv",
    name: "list",
    kind: "range",
    summary: "List keys in order, one page at a time, or count them",
    description: columnsDescription,
    query: [
      "prefix",
      "start",
      "end",
      "after",
      "limit",
      "keys",
      "separator",
      "separators",
      "reverse",
      "count",
      "revision",
      "stale",
      "encoding",
    ],
    responses: { 200: "RecordList" },
    answer: (call) => (call.given.count ? count(call) : list(call)),
  },
  {
    method: "GET",
    path: "/v1/history/{key}",
    name: "history",
    kind: "range",
    summary: "List the versions of a key, the newest first",
    query: ["limit", "revision", "stale", "encoding"],
    responses: { 200: "History" },
    answer: history,
  },
];

async function list(call: ApiCall): Promise<HttpResponse> {
  const { given } = call;
  if (given.reverse && given.after !== undefined)
    throw badRequest(
      "after and reverse do not go together; give the key as end to continue below it, or as start to list down to it",
    );
  const path = `${pathPrefixOf(call)}/v1/kv`;
  const page = new ListPage<ScannedRecord | Bytes>(call);
  const { revision, rest } = await readRange(call, page);
  const nextQuery = rest && queryOf({ ...given, revision, ...boundsOf(rest) });
  const following = { next: nextQuery && path + nextQuery, nextQuery };
  const headers = { "Kvraft-Revision": `${revision}` };
  const hasPrefixes = (given.separator ?? given.separators) !== undefined;
  if (call.headers.get("accept") === columnsType && !given.keys && !hasPrefixes) {
    const fields = { revision, ...following, more: page.more };
    const body = await call.turns.run(() => columnsOf(fields, page.rows as ScannedRecord[]));
    return { status: 200, headers: { "Content-Type": columnsType, ...headers }, body };
  }
  const records = page.rows.filter((row): row is ScannedRecord => !(row instanceof Uint8Array));
  const prefixes = page.rows.filter((row) => row instanceof Uint8Array);
  return page.response(
    () => ({
      revision,
      records: records.map((row) => (given.keys ? jsonField("key", row.key) : recordJson(row.key, row))),
      folders: hasPrefixes ? prefixes.map((key) => jsonField("key", key)) : undefined,
      ...following,
    }),
    headers,
  );
}

async function count({ client, given }: ApiCall): Promise<HttpResponse> {
  const other = (["limit", "keys", "separator", "separators", "reverse"] as const).find(
    (name) => given[name],
  );
  if (other !== undefined) throw badRequest(`count and ${other} do not go together; leave one of them out`);
  const range = wantedRange(given);
  const revision = await presentRevisionOf(client, { ...range, ...atRevision(given.revision) });
  const json = { revision, count: await client.count({ ...range, revision }), records: [], more: false };
  return jsonResponse(json, 200, { "Kvraft-Revision": `${revision}` });
}

/** Returns the bounds of the keys that match all of `prefix`, `start`, `end` and `after`. */
export function wantedRange({
  prefix = emptyBytes,
  start = emptyBytes,
  end,
  after,
}: GivenParameters): Bounds {
  const first = after !== undefined && compareBytes(after, start) >= 0 ? successorOf(after) : start;
  return boundsOf(rangeOf({ prefix, ...boundsOf({ start: first, end }) }));
}

function boundsOf({ start, end }: KeyRange): Bounds {
  return end === undefined ? { start } : { start, end };
}

/**
 * Fills `page` with the keys of the requested range, all read at the same revision. In the result, `rest` is the part of
 * the range that did not fit into the page.
 */
async function readRange(
  { client, given }: ApiCall,
  page: ListPage<ScannedRecord | Bytes>,
): Promise<{ revision: number; rest?: KeyRange }> {
  const range = wantedRange(given);
  const options = {
    ...range,
    ...atRevision(given.revision),
    limit: page.rowsMax + 1,
    keysOnly: given.keys === true,
    reverse: given.reverse === true,
  };
  const prefixRule = prefixRuleOf(given);
  if (prefixRule === undefined) {
    const scan = client.scan(options);
    let { end } = range;
    for await (const record of scan) {
      const { key, value } = record;
      if (!page.add(record, key.length + value.length))
        return { revision: scan.revision!, rest: { start: options.reverse ? range.start : key, end } };
      if (options.reverse) end = key;
    }
    return { revision: scan.revision! };
  }
  const scan = new PrefixScan(client, options, prefixRule);
  for await (const { record, prefix, rest } of scan)
    if (!page.add(prefix ?? record, record.key.length + record.value.length))
      return { revision: scan.revision!, rest };
  return { revision: scan.revision! };
}

function prefixRuleOf(given: GivenParameters): ((key: Bytes) => Bytes | undefined) | undefined {
  const { prefix = emptyBytes, separator, separators } = given;
  if (separator && separators)
    throw badRequest("separator and separators do not go together; leave one of them out");
  if ((separator ?? separators)?.length === 0)
    throw badRequest("separator is empty; give one such as /, or leave it out");
  if (separator !== undefined) return (key) => prefixAtDepth(key, prefix.length, separator, 1);
  return separators && ((key) => nextPrefixOf(key, prefix.length, separators));
}

function queryOf({ after: _, ...given }: GivenParameters): string {
  const pairs = Object.entries({ ...given, encoding: "hex" }).map(
    ([name, value]) => `${name}=${value instanceof Uint8Array ? toHex(value) : value}`,
  );
  return `?${pairs.join("&")}`;
}

async function history(call: ApiCall): Promise<HttpResponse> {
  const { client, given, host } = call;
  const key = given.key!;
  const page = new ListPage<{ version: KeyVersion; origin: ChangeOrigin }>(call);
  for await (const version of client.versions(key, {
    ...atRevision(given.revision),
    limit: page.rowsMax + 1,
  })) {
    const origin = await host.originOf(call, key, version.revision);
    if (!page.add({ version, origin }, key.length + version.value.length)) break;
  }
  return page.response(() => ({
    versions: page.rows.map(({ version, origin }) => ({
      ...versionJson(key, version),
      ...originJson(origin),
    })),
  }));
}

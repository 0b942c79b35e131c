import { rangeOf } from "../../client/arguments/given-range.ts";
import type { KeyVersion, ScannedRecord } from "../../client/kv-client.ts";
import { jsonField, recordJson, versionJson } from "../../json/records.ts";
import { type KeyRange, rangeOfPrefix } from "../../kv/key-range.ts";
import { type Bytes, compareBytes, emptyBytes, successorOf, toHex } from "../../lib/bytes.ts";
import { badRequest } from "../../port/http-error.ts";
import { type HttpResponse, jsonResponse } from "../../port/response.ts";
import { atRevision } from "./key-routes.ts";
import { ListPage } from "./list-page.ts";
import type { GivenParameters } from "./parameters.ts";
import { pathPrefixOf } from "./path-prefix.ts";
import type { ApiCall, Route } from "./route.ts";

export const listRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/kv",
    name: "list",
    kind: "range",
    summary: "List keys in order, one page at a time, or count them",
    query: [
      "prefix",
      "start",
      "end",
      "after",
      "limit",
      "keys",
      "separator",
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

/**
 * The number of keys per scan when a listing groups keys into folders by `separator`. It is small because one key is enough
 * to discover a folder: the next scan skips the rest of that folder.
 */
const keysPerFolderScan = 32;

async function list(call: ApiCall): Promise<HttpResponse> {
  const { given } = call;
  if (given.separator?.length === 0)
    throw badRequest("separator is empty; give one such as /, or leave it out");
  const path = `${pathPrefixOf(call)}/v1/kv`;
  const page = new ListPage<ScannedRecord | Bytes>(call);
  const { revision, rest } = await readRange(call, page);
  const nextQuery = rest && queryOf({ ...given, revision, ...boundsOf(rest) });
  const records = page.rows.filter((row): row is ScannedRecord => !(row instanceof Uint8Array));
  const folders = page.rows.filter((row) => row instanceof Uint8Array);
  return page.response(
    () => ({
      revision,
      records: records.map((row) => (given.keys ? jsonField("key", row.key) : recordJson(row.key, row))),
      folders: given.separator && folders.map((key) => jsonField("key", key)),
      next: nextQuery && path + nextQuery,
      nextQuery,
    }),
    { "Kvraft-Revision": `${revision}` },
  );
}

async function count({ client, given }: ApiCall): Promise<HttpResponse> {
  const other = (["limit", "keys", "separator", "reverse"] as const).find((name) => given[name]);
  if (other !== undefined) throw badRequest(`count and ${other} do not go together; leave one of them out`);
  const range = boundsOf(wantedRange(given));
  // Only a scan tells its revision.
  const scan = client.scan({ ...range, ...atRevision(given.revision), limit: 1, keysOnly: true });
  await Array.fromAsync(scan);
  const revision = scan.revision!;
  const json = { revision, count: await client.count({ ...range, revision }), records: [], more: false };
  return jsonResponse(json, 200, { "Kvraft-Revision": `${revision}` });
}

function wantedRange({ prefix = emptyBytes, start = emptyBytes, end, after }: GivenParameters): KeyRange {
  const first = after !== undefined && compareBytes(after, start) >= 0 ? successorOf(after) : start;
  return rangeOf({ prefix, ...boundsOf({ start: first, end }) });
}

function boundsOf({ start, end }: KeyRange): { readonly start: Bytes; readonly end?: Bytes } {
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
  const limit = given.separator === undefined ? page.rowsMax + 1 : keysPerFolderScan;
  const options = { limit, keysOnly: given.keys === true, reverse: given.reverse === true };
  let { start, end } = wantedRange(given);
  let { revision } = given;
  for (let count = limit; count === limit; ) {
    const scan = client.scan({ ...options, ...boundsOf({ start, end }), ...atRevision(revision) });
    count = 0;
    for await (const record of scan) {
      const { key, value } = record;
      count++;
      if (options.reverse ? end && compareBytes(key, end) >= 0 : compareBytes(key, start) < 0) continue;
      const folder = folderOf(key, given);
      if (!page.add(folder ?? record, key.length + value.length))
        return { revision: scan.revision!, rest: { start: options.reverse ? start : key, end } };
      const next = folder === undefined ? successorOf(key) : rangeOfPrefix(folder).end;
      if (options.reverse) end = folder ?? key;
      else if (next === undefined) return { revision: scan.revision! };
      else start = next;
    }
    revision = scan.revision;
  }
  return { revision: revision! };
}

/** Returns the key up to and including the first separator after the prefix. Undefined if there is no such separator. */
function folderOf(key: Bytes, { prefix, separator }: GivenParameters): Bytes | undefined {
  const at = separator === undefined ? -1 : Buffer.from(key).indexOf(separator, prefix?.length ?? 0);
  return at < 0 ? undefined : new Uint8Array(key.subarray(0, at + separator!.length));
}

function queryOf({ after: _, ...given }: GivenParameters): string {
  const pairs = Object.entries({ ...given, encoding: "hex" }).map(
    ([name, value]) => `${name}=${value instanceof Uint8Array ? toHex(value) : value}`,
  );
  return `?${pairs.join("&")}`;
}

async function history(call: ApiCall): Promise<HttpResponse> {
  const { client, given, host, turns } = call;
  const key = given.key!;
  const page = new ListPage<{ version: KeyVersion; timeMs: number | undefined }>(call);
  for await (const version of client.versions(key, {
    ...atRevision(given.revision),
    limit: page.rowsMax + 1,
  })) {
    const timeMs = await turns.run(() => host.services.wallTimeOf(version.revision));
    if (!page.add({ version, timeMs }, key.length + version.value.length)) break;
  }
  return page.response(() => ({
    versions: page.rows.map(({ version, timeMs }) => ({
      ...versionJson(key, version),
      time: timeMs === undefined ? undefined : new Date(timeMs).toISOString(),
    })),
  }));
}

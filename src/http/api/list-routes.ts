import { rangeOf } from "../../client/arguments/given-range.ts";
import type { KeyVersion, ScannedRecord } from "../../client/kv-client.ts";
import { jsonField, recordJson, versionJson } from "../../json/records.ts";
import { rangeOfPrefix } from "../../kv/key-range.ts";
import { type Bytes, compareBytes, toHex } from "../../lib/bytes.ts";
import { badRequest } from "../../port/http-error.ts";
import type { HttpResponse } from "../../port/response.ts";
import { keyAfter } from "./key-routes.ts";
import { ListPage } from "./list-page.ts";
import type { Given } from "./parameters.ts";
import { pathPrefixOf } from "./path-prefix.ts";
import type { ApiCall, Route } from "./route.ts";

export const listRoutes: readonly Route[] = [
  {
    method: "GET",
    path: "/v1/kv",
    name: "list",
    kind: "range",
    summary: "List keys in order, one page at a time",
    query: ["prefix", "start", "end", "after", "limit", "keys", "separator", "revision", "encoding"],
    responses: { 200: "RecordList" },
    answer: list,
  },
  {
    method: "GET",
    path: "/v1/history/{key}",
    name: "history",
    kind: "range",
    summary: "List the versions of a key, the newest first",
    query: ["limit", "revision", "encoding"],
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
  const { revision, next } = await readRange(call, page);
  const nextQuery = next && queryOf({ ...given, revision, start: next });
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

/**
 * Fills `page` with the keys of the requested range, all read at the same revision. In the result, `next` is the first key
 * that did not fit into the page.
 */
async function readRange(
  { client, given }: ApiCall,
  page: ListPage<ScannedRecord | Bytes>,
): Promise<{ revision: number; next?: Bytes }> {
  const limit = given.separator === undefined ? page.rowsMax + 1 : keysPerFolderScan;
  let start: Bytes | undefined = rangeOf(given).start;
  if (given.after !== undefined && compareBytes(given.after, start) >= 0) start = keyAfter(given.after);
  let { revision } = given;
  for (let count = limit; count === limit && start !== undefined; ) {
    const scan = client.scan({
      ...given,
      ...(revision && { revision }),
      start,
      limit,
      keysOnly: given.keys === true,
    });
    count = 0;
    for await (const record of scan) {
      count++;
      if (start === undefined || compareBytes(record.key, start) < 0) continue;
      const folder = folderOf(record.key, given);
      if (!page.add(folder ?? record, record.key.length + record.value.length))
        return { revision: scan.revision!, next: record.key };
      start = folder === undefined ? keyAfter(record.key) : rangeOfPrefix(folder).end;
    }
    revision = scan.revision;
  }
  return { revision: revision! };
}

/** Returns the key up to and including the first separator after the prefix. Undefined if there is no such separator. */
function folderOf(key: Bytes, { prefix, separator }: Given): Bytes | undefined {
  const at = separator === undefined ? -1 : Buffer.from(key).indexOf(separator, prefix?.length ?? 0);
  return at < 0 ? undefined : new Uint8Array(key.subarray(0, at + separator!.length));
}

function queryOf({ after: _, ...given }: Given): string {
  const pairs = Object.entries({ ...given, encoding: "hex" }).map(
    ([name, value]) => `${name}=${value instanceof Uint8Array ? toHex(value) : value}`,
  );
  return `?${pairs.join("&")}`;
}

async function history(call: ApiCall): Promise<HttpResponse> {
  const key = call.given.key!;
  const page = new ListPage<KeyVersion>(call);
  for await (const version of call.client.versions(key, { ...call.given, limit: page.rowsMax + 1 }))
    if (!page.add(version, key.length + version.value.length)) break;
  return page.response(() => ({ versions: page.rows.map((version) => versionJson(key, version)) }));
}

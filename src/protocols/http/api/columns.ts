/** A page of records in a binary form, which needs neither escapes nor an object of JSON for each record. */
import type { ScannedRecord } from "../../../client/kv-client.ts";
import { type Bytes, toUtf8 } from "../../../lib/bytes.ts";

export const columnsType = "application/vnd.kvraft.columns";

/** OpenAPI gets prose, because a second media type would turn a generated client's type of the page into a union. */
export const columnsDescription =
  `If the header Accept is exactly ${columnsType}, a list without keys, count, separator and separators has that ` +
  "type: one line of JSON, and then the bytes of each record's key and value. The line has the fields of the page, " +
  "with columns in place of records. That object has the arrays keyBytes, valueBytes, created, modified, count, lease " +
  "and expires, with one element for each record. A missing lease or expiry is null.";

export function columnsOf(fields: object, records: readonly ScannedRecord[]): Bytes {
  const columns = {
    keyBytes: records.map(({ key }) => key.length),
    valueBytes: records.map(({ value }) => value.length),
    created: records.map(({ created }) => created),
    modified: records.map(({ modified }) => modified),
    count: records.map(({ count }) => count),
    lease: records.map(({ lease }) => lease ?? null),
    expires: records.map(({ expires }) => (expires === undefined ? null : new Date(expires))),
  };
  const parts = [toUtf8(`${JSON.stringify({ ...fields, columns })}\n`)];
  for (const { key, value } of records) parts.push(key, value);
  return Buffer.concat(parts);
}

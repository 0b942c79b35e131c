/**
 * A query selects keys of a range by their revisions, sorts them, and counts the whole range.
 *
 *     query := reads u8 (0 records, 1 heads, 2 count), order u8, range, revision varint, limit varint, candidates varint,
 *              createdMin varint, createdMax varint, modifiedMin varint, modifiedMax varint
 *     order := 0 key | 1 count | 2 created | 3 modified | 4 value; + 128 for descending
 *
 * Example, the oldest key that begins with "a", without its value: 01 02 01 61 01 01 62 00 01 00 00 00 00 00.
 */

import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import { decodeRange, encodeRange, type KeyRange } from "./key-range.ts";

const kinds = ["records", "heads", "count"] as const;
const orders = ["key", "count", "created", "modified", "value"] as const;
const descendingFlag = 0x80;

/** In all numbers of a query, 0 means "not set". Bounds are included. */
export interface Query {
  readonly range: KeyRange;
  /** A head is a record with an empty value. */
  readonly reads: (typeof kinds)[number];
  /** The revision to read at. In a transaction, a query with a revision does not see the transaction's own changes. */
  readonly revision: number;
  readonly limit: number;
  /** Keys that are equal in this property stay in the order of the keys. */
  readonly sortBy: (typeof orders)[number];
  readonly isDescending: boolean;
  /** Only this many keys from the start of the range can be selected. All keys are still counted. */
  readonly candidates: number;
  readonly createdMin: number;
  readonly createdMax: number;
  readonly modifiedMin: number;
  readonly modifiedMax: number;
}

/** Returns a query for all records of a range, in key order, changed by `fields`. */
export function queryOf(range: KeyRange, fields: Partial<Query> = {}): Query {
  return {
    range,
    reads: "records",
    revision: 0,
    limit: 0,
    sortBy: "key",
    isDescending: false,
    candidates: 0,
    createdMin: 0,
    createdMax: 0,
    modifiedMin: 0,
    modifiedMax: 0,
    ...fields,
  };
}

const numberFields = [
  "revision",
  "limit",
  "candidates",
  "createdMin",
  "createdMax",
  "modifiedMin",
  "modifiedMax",
] as const;

export function encodeQuery(writer: ByteWriter, query: Query): void {
  writer.u8(kinds.indexOf(query.reads));
  writer.u8(orders.indexOf(query.sortBy) | (query.isDescending ? descendingFlag : 0));
  encodeRange(writer, query.range);
  for (const field of numberFields) writer.varint(query[field]);
}

export function decodeQuery(reader: ByteReader): Query {
  const [reads, order] = [kinds[reader.u8()], reader.u8()];
  const sortBy = orders[order & ~descendingFlag];
  if (reads === undefined || sortBy === undefined)
    throw new DecodeError("a query has an unknown read mode or sort order");
  const range = decodeRange(reader);
  const numbers = Object.fromEntries(numberFields.map((field) => [field, reader.varint()]));
  return queryOf(range, { reads, sortBy, isDescending: order >= descendingFlag, ...numbers });
}

/** Whether the query selects the first keys of its range, so that a reader can stop at the limit. */
export function isPlain({
  sortBy,
  isDescending,
  createdMin,
  createdMax,
  modifiedMin,
  modifiedMax,
}: Query): boolean {
  return sortBy === "key" && !isDescending && createdMin + createdMax + modifiedMin + modifiedMax === 0;
}

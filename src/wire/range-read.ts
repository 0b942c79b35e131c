/**
 * The wire format of a read of many keys. The client sends a `range-read`, and the server answers with one `page` of the
 * result. Each page contains the request for the next page, so a server keeps nothing between two pages, and any member can
 * answer the next request.
 *
 *     range-read := reads u8 (0 records, 1 keys, 2 count, 3 versions; 4 and 5: lease/lease-read.ts; 6 heads; 7 changes),
 *                   flags u8 (1 reverse, 2 list of keys, 4 origins), revision varint, limit varint, bytesMax varint,
 *                   range | keys, [cursor]
 *     cursor     := after varint, keysMax varint, revision varint (0 at the start), part varint    only if reads = 7
 *     keys       := count varint, (key bytes)*
 *     page       := revision varint, row*, 0, count varint, hasNext u8 (0 or 1), [next bytes]
 *     row        := 1, key bytes, [record]                    without a record when only keys are read
 *                 | 2, key bytes, revision varint             only if reads = 3: the key was deleted at this revision
 *
 * With the flag 4, an origin (history/origin.ts) follows each version. history/change-piece.ts has the pages of changes.
 *
 * `reads` selects the kind of result. `revision` in a page is the revision of the state that the page was read from. `next`
 * is the encoded request for the next page. `RangeRead` and `Page` explain the remaining fields.
 *
 * Example: a request for all records at the current revision, in pages of at most 256 KiB: 00 00 00 00 80 80 10 00 00.
 */
import type { Bytes } from "../lib/bytes.ts";
import { type ByteReader, ByteWriter, DecodeError } from "../lib/codec.ts";
import type { RowPlace } from "./history/event.ts";
import { decodeRange, encodeRange, type KeyRange } from "./key-range.ts";
import { decodeKeyRecord, type KeyRecord } from "./key-record.ts";
import { visitedKeysMax } from "./state-limits.ts";

export interface RangeRead {
  /**
   * Selects the kind of result. With "versions", the read returns all retained versions of one key, newest first. "heads"
   * are records with empty values, and need level 5.
   */
  readonly reads: "records" | "heads" | "keys" | "count" | "versions" | "leases" | "lease-keys" | "changes";
  /** Only for "versions": whether each has its time and its user. */
  readonly withOrigins?: true;
  /** Only for "changes". Their `limit` is for each page. */
  readonly changes?: ChangesCursor;
  /** Whether to read the keys in descending order. */
  readonly isReverse: boolean;
  /** The revision at which to read; 0 means the current one. If `reads` is "versions", later versions are left out. */
  readonly revision: number;
  /** The maximum number of rows in all pages together; 0 for no limit. */
  readonly limit: number;
  /**
   * The size limit of a page, in bytes. If it is 0 or above the server's limit, the server's limit applies. Only a page with
   * a single record may exceed the limit. A small or empty page does not mean that the range has ended: more pages may
   * follow.
   */
  readonly bytesMax: number;
  /**
   * The keys to read: a range or a list. For a list, rows come in list order and missing keys are left out.
   * If `reads` is "versions", this must be a list with one key.
   */
  readonly keys: KeyRange | readonly Bytes[];
}

export interface ChangesCursor {
  /** Only later revisions are listed. */
  readonly after: number;
  /** The most keys that are listed for one revision and row. */
  readonly keysMax: number;
  /** The last row of events that was read. */
  readonly before?: RowPlace;
}

/** A key and its record. The record is undefined when only keys are read. */
export interface PageRow {
  readonly key: Bytes;
  readonly record: KeyRecord | undefined;
  /** In a read of "versions", a row may be a deletion. Then this is the revision of the deletion; otherwise undefined. */
  readonly deletedAt: number | undefined;
}

export interface Page {
  /** The revision of the state that the page was read from. All pages of one read have the same revision. */
  readonly revision: number;
  readonly rows: readonly PageRow[];
  /** The number of keys found for this page. Also set for a `count` read, which returns no rows. */
  readonly count: number;
  /** The encoded request for the next page; undefined when this is the last page. */
  readonly next: Bytes | undefined;
}

/**
 * The maximum length of the list of keys in one `RangeRead`. To read more keys, send several requests with the same
 * revision.
 */
export const listKeysMax = visitedKeysMax;
/**
 * The maximum size of an encoded `RangeRead`, in bytes. The limit exists because a reply contains the `RangeRead` for the
 * next page, and must also have room for a record of the maximum size.
 */
export const rangeReadBytesMax = 4 * 1024 * 1024;

const kinds = ["records", "keys", "count", "versions", "leases", "lease-keys", "heads", "changes"] as const;
const reverseFlag = 1;
const listFlag = 2;
const originsFlag = 4;
export const pageEnd = 0;
export const recordRow = 1;
export const deletedRow = 2;

export function encodeRangeRead(writer: ByteWriter, read: RangeRead): void {
  const { keys } = read;
  writer.u8(kinds.indexOf(read.reads));
  writer.u8(
    (read.isReverse ? reverseFlag : 0) | (isList(keys) ? listFlag : 0) | (read.withOrigins ? originsFlag : 0),
  );
  writer.varint(read.revision);
  writer.varint(read.limit);
  writer.varint(read.bytesMax);
  if (isList(keys)) {
    writer.varint(keys.length);
    for (const key of keys) writer.bytes(key);
  } else encodeRange(writer, keys);
  if (read.changes === undefined) return;
  const { after, keysMax, before } = read.changes;
  for (const number of [after, keysMax, before?.revision ?? 0, before?.part ?? 0]) writer.varint(number);
}

/** Decodes a `RangeRead`. Its keys share memory with `reader.source`. Throws DecodeError. */
export function decodeRangeRead(reader: ByteReader): RangeRead {
  if (reader.remaining > rangeReadBytesMax)
    throw new DecodeError(`a read has ${reader.remaining} bytes, at most ${rangeReadBytesMax} are allowed`);
  const reads = kinds[reader.u8()];
  if (reads === undefined) throw new DecodeError("a range is read in an unknown way");
  const flags = reader.u8();
  if ((flags & ~(reverseFlag | listFlag | (reads === "versions" ? originsFlag : 0))) !== 0)
    throw new DecodeError(`a read of a range has the unknown flags ${flags}`);
  const [revision, limit, bytesMax] = [reader.varint(), reader.varint(), reader.varint()];
  const keys = (flags & listFlag) === 0 ? decodeRange(reader) : decodeKeys(reader);
  if (reads === "versions" && !(isList(keys) && keys.length === 1))
    throw new DecodeError("a read of versions must name exactly one key");
  if (isAboutLeases({ reads }) && flags + revision + limit > 0)
    throw new DecodeError("leases are read forward, as a range of the present state, and without a limit");
  const read = { reads, isReverse: (flags & reverseFlag) !== 0, revision, limit, bytesMax, keys };
  if (reads === "changes") return { ...read, changes: decodeCursor(reader, flags, revision) };
  return (flags & originsFlag) === 0 ? read : { ...read, withOrigins: true };
}

function decodeCursor(reader: ByteReader, flags: number, newest: number): ChangesCursor {
  const [after, keysMax, revision, part] = [
    reader.varint(),
    reader.varint(),
    reader.varint(),
    reader.varint(),
  ];
  if (flags !== 0 || revision > newest || part > 0xffff_ffff)
    throw new DecodeError("a read of changes needs a key range, and a continuation before its revision");
  return { after, keysMax, ...(revision > 0 && { before: { revision, part } }) };
}

/** Decodes a page. Keys and values are views of the reader's source. Throws DecodeError. */
export function decodePage(reader: ByteReader, reads: RangeRead["reads"]): Page {
  const revision = reader.varint();
  const rows: PageRow[] = [];
  for (let mark = reader.u8(); mark !== pageEnd; mark = reader.u8()) {
    const key = reader.bytes();
    if (mark === deletedRow) rows.push({ key, record: undefined, deletedAt: reader.varint() });
    else if (mark !== recordRow) throw new DecodeError(`a page has the unknown mark ${mark}`);
    else {
      const record = reads === "keys" ? undefined : decodeKeyRecord(reader);
      rows.push({ key, record, deletedAt: undefined });
    }
  }
  const count = reader.varint();
  const next = reader.u8() === 0 ? undefined : reader.bytes();
  return { revision, rows, count, next };
}

export function isAboutLeases({ reads }: Pick<RangeRead, "reads">): boolean {
  return reads === "leases" || reads === "lease-keys";
}

export function isList(keys: RangeRead["keys"]): keys is readonly Bytes[] {
  return Array.isArray(keys);
}

/**
 * Whether a client may read further keys at the revision of this list's answer. `getMany` divides its keys into lists of
 * 5,000 keys or 1 MiB, and no request says that another follows.
 */
export function mayBePartOfList(keys: readonly Bytes[]): boolean {
  return keys.length >= 5000 || keys.reduce((sum, key) => sum + key.length, 0) >= 512 * 1024;
}

/** Returns the encoded form of a range-read. */
export function rangeReadBytes(read: RangeRead): Bytes {
  const writer = new ByteWriter();
  encodeRangeRead(writer, read);
  return writer.copy();
}

function decodeKeys(reader: ByteReader): Bytes[] {
  const count = reader.varint();
  if (count > listKeysMax)
    throw new DecodeError(`a read asks for ${count} keys, at most ${listKeysMax} are allowed`);
  if (count > reader.remaining) throw new DecodeError(`a list of ${count} keys is shorter than it says`);
  return Array.from({ length: count }, () => reader.bytes());
}

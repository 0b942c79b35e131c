/**
 * The format of stored events. An event says that a key was put, was deleted or has expired. It contains no value: that is
 * read from the old versions of the key. The store keeps the events in rows, in the order of their revisions. A row contains
 * the events of up to 64 consecutive revisions.
 *
 *     key   := "e", first revision u64, part u32          big endian; `part` is omitted when it is 0
 *     row   := format u8 (1), timeMs u53, wallMs u53, bytesBefore u53, event*
 *     event := kind u8 (0 put, 1 delete, 2 expired; + 128 for the last event of its revision; + 64 with an author),
 *              [author varint], key bytes
 *
 * - `timeMs`, `wallMs`: lease time and wall time when the row was begun. Lease time is the cluster's own clock, which stands
 *   still while no leader can commit.
 * - `bytesBefore`: the size of all changes from the beginning of the history to this row, in bytes. See `changeBytes`.
 * - `author`: the number of the user who has made this event and the following ones, or 0 for nobody. A row begins with 0.
 *   Only from level 8 on.
 * - `part`: normally 0. If the events of a revision do not fit into one row, they continue in rows with `part` 1, 2, and so
 *   on. These extra rows contain only events of that revision.
 *
 * Example, at time 1 and wall time 300, the put of "a" with revision 2 and the deletion of "b" with revision 3:
 *
 *     key   65 0000000000000002
 *     row   01 0100000000000000 2C01000000000000 0000000000000000 80 01 61 81 01 62
 */

import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { RowPlace } from "../../wire/history/event.ts";
import { eventPrefix } from "../keys.ts";

export interface RowHead {
  readonly timeMs: number;
  readonly wallMs: number;
  readonly bytesBefore: number;
}

const format = 1;
/** This bit in an event's kind byte marks the last event of a revision. */
export const lastFlag = 0x80;
export const authorFlag = 0x40;
/** About how many bytes a version of a key takes on the disk besides the key and the value. */
const versionOverheadBytes = 24;

/** Estimates how many bytes one change of a key adds to the history. `valueBytes` is 0 for a deletion. */
export function changeBytes(keyBytes: number, valueBytes: number): number {
  return versionOverheadBytes + keyBytes + valueBytes;
}

export function eventRowKey({ revision, part }: RowPlace): Bytes {
  const key = new Uint8Array(part === 0 ? 9 : 13);
  const view = new DataView(key.buffer);
  key[0] = eventPrefix;
  view.setUint32(1, Math.floor(revision / 0x1_0000_0000));
  view.setUint32(5, revision % 0x1_0000_0000);
  if (part > 0) view.setUint32(9, part);
  return key;
}

/**
 * Decodes a key made by `eventRowKey`. Returns undefined for other kinds of keys. Throws DecodeError for a wrong length.
 */
export function eventRowPlace(key: Bytes): RowPlace | undefined {
  if (key[0] !== eventPrefix) return undefined;
  if (key.length !== 9 && key.length !== 13)
    throw new DecodeError("a row of events has a key of another length");
  const view = new DataView(key.buffer, key.byteOffset, key.length);
  const revision = view.getUint32(1) * 0x1_0000_0000 + view.getUint32(5);
  return { revision, part: key.length === 9 ? 0 : view.getUint32(9) };
}

export function writeRowHead(writer: ByteWriter, { timeMs, wallMs, bytesBefore }: RowHead): void {
  writer.u8(format);
  writer.u53(timeMs);
  writer.u53(wallMs);
  writer.u53(bytesBefore);
}

/** Decodes the header of a row, which is a stored batch of events (changes of keys). Throws DecodeError. */
export function readRowHead(reader: ByteReader): RowHead {
  const found = reader.u8();
  if (found !== format)
    throw new DecodeError(`a row of events has format ${found}, but this kvraft reads ${format}`);
  return { timeMs: reader.u53(), wallMs: reader.u53(), bytesBefore: reader.u53() };
}

/** The bytes of one change in an increment. backup/FORMAT.md has the grammar. */

import { unreachable } from "../../lib/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import { checkTime } from "../command-head.ts";
import { decodeKeyRecord, encodeKeyRecord } from "../key-record.ts";
import { ttlMsMax, ttlMsMin } from "../state-limits.ts";
import { decodeUserRow } from "../users/user-rows.ts";
import type { KeyPut, PlainRow, StateChange } from "./state-change.ts";

/** The kinds of changes. Backup files store the index into this list, so never reorder it. */
const kinds: readonly StateChange["kind"][] = [
  "revision",
  "put",
  "delete",
  "forget leases",
  "lease",
  "users",
];

export function encodeStateChange(writer: ByteWriter, change: StateChange): void {
  writer.u8(kinds.indexOf(change.kind));
  switch (change.kind) {
    case "revision":
      writer.varint(change.revision);
      return writer.varint(change.wallMs);
    case "put":
      writer.bytes(change.key);
      encodeKeyRecord(writer, change.record);
      writer.varint(change.ttlMs);
      return writer.u8(Number(change.isPinned));
    case "delete":
      return writer.bytes(change.key);
    case "forget leases":
      return;
    case "lease":
      writer.id(change.id);
      return writer.varint(change.ttlMs);
    case "users":
      writer.varint(change.rows.length);
      for (const { key, value } of change.rows) {
        writer.bytes(key);
        writer.bytes(value);
      }
      return;
    default:
      return unreachable(change);
  }
}

/** Keys and values are views of the reader's bytes. Throws DecodeError. */
export function decodeStateChange(reader: ByteReader): StateChange {
  const kind = kinds[reader.u8()];
  switch (kind) {
    case "revision":
      return { kind, revision: reader.varint(), wallMs: checkTime(reader.varint()) };
    case "put":
      return readPut(reader);
    case "delete":
      return { kind, key: reader.bytes() };
    case "forget leases":
      return { kind };
    case "lease":
      return { kind, id: reader.id(), ttlMs: readTtl(reader) };
    case "users":
      return { kind, rows: readUsers(reader) };
    default:
      throw new DecodeError("a change is of an unknown kind");
  }
}

function readPut(reader: ByteReader): KeyPut {
  const [key, record] = [reader.bytes(), decodeKeyRecord(reader)];
  if (record.created < 1 || record.count < 1 || record.created > record.modified)
    throw new DecodeError("a key has an invalid create revision, mod revision or version");
  return { kind: "put", key, record, ttlMs: readTtl(reader), isPinned: reader.u8() !== 0 };
}

function readTtl(reader: ByteReader): number {
  const ttlMs = reader.varint();
  if (ttlMs === 0 || (ttlMs >= ttlMsMin && ttlMs <= ttlMsMax)) return ttlMs;
  throw new DecodeError(`a lease has the invalid TTL of ${ttlMs} ms`);
}

function readUsers(reader: ByteReader): PlainRow[] {
  const rows: PlainRow[] = [];
  for (let count = reader.varint(); count > 0; count--) {
    const [key, value] = [reader.bytes(), reader.bytes()];
    if (decodeUserRow(key, value).kind === "keys")
      throw new DecodeError("the copied users include token signing keys, which a source never sends");
    rows.push({ key, value });
  }
  return rows;
}

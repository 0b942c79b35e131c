/**
 * The encoding of a key's record in a message to a client. A record holds the value, the revisions at which the key was
 * created and last modified, the number of its versions, and optionally its lease and expiry time (`lifetime`).
 *
 *     record   := value bytes, [0, lifetime], created varint, modified varint, count varint
 *     lifetime := flags u8 (1 lease, 2 expires), [lease id], [expires varint]
 *
 * A 0 after the value means that `lifetime` follows. This is unambiguous, because `created` is never 0. Example: the value
 * "a" was put once, at revision 2, and expires at time 300. Its record is 01 61 00 02 AC 02 02 02 01.
 */

import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import { type Lifetime, type StoreRecord, withLifetime } from "../lib/store-record.ts";
import { checkTime } from "./command-head.ts";

export { type Lifetime, type StoreRecord as KeyRecord, withLifetime };

const lifetimeMark = 0;
const leaseFlag = 1;
const expiresFlag = 2;

/** The lifetime of a key that stays until a client deletes it. */
export const endless: Lifetime = { lease: undefined, expires: undefined };

export function encodeKeyRecord(writer: ByteWriter, record: StoreRecord): void {
  writer.bytes(record.value);
  encodeLife(writer, record);
}

/**
 * Encodes a key's metadata: lease, expiry time, revisions and version count. In an encoded record, these fields come after
 * the value.
 */
export function encodeLife(writer: ByteWriter, record: Omit<StoreRecord, "value">): void {
  const { lease, expires } = record;
  if (lease !== undefined || expires !== undefined) {
    writer.u8(lifetimeMark);
    writer.u8((lease === undefined ? 0 : leaseFlag) | (expires === undefined ? 0 : expiresFlag));
    if (lease !== undefined) writer.id(lease);
    if (expires !== undefined) writer.varint(expires);
  }
  writer.varint(record.created);
  writer.varint(record.modified);
  writer.varint(record.count);
}

/** Decodes a record. The value is a view of the encoded bytes, unless the caller has read it. Throws DecodeError. */
export function decodeKeyRecord(reader: ByteReader, value = reader.bytes()): StoreRecord {
  const lifetime = decodeLifetime(reader);
  const created = reader.varint();
  if (created === 0) throw new DecodeError("a record has the create revision 0");
  return withLifetime({ value, created, modified: reader.varint(), count: reader.varint() }, lifetime);
}

/** Decodes the optional lease and expiry time of a key's record. Returns `endless` if it has neither. Throws DecodeError. */
export function decodeLifetime(reader: ByteReader): Lifetime {
  if (reader.source[reader.offset] !== lifetimeMark) return endless;
  reader.pass(1);
  const flags = reader.u8();
  if (flags === 0 || flags > (leaseFlag | expiresFlag))
    throw new DecodeError(`a record has the unknown flags ${flags}`);
  return {
    lease: (flags & leaseFlag) === 0 ? undefined : reader.id(),
    expires: (flags & expiresFlag) === 0 ? undefined : checkTime(reader.varint()),
  };
}

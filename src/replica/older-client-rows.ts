import { metaKey, usersPrefix } from "../kv/keys.ts";
import { encodeMeta, readMeta } from "../kv/meta.ts";
import { decodeRows, writeRow } from "../leveldb/install/row-chunk.ts";
import { decodeRecord, encodeRecord } from "../leveldb/record.ts";
import { type Bytes, equalBytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import { type FeatureLevel, passwordsLevel } from "../wire/feature-level.ts";
import { decodeUserRow, encodeUserRow } from "../wire/users/user-rows.ts";

/**
 * Returns a chunk of a snapshot for a client of an earlier release, which refuses a meta row above its own `level`.
 *
 * Below level 9, a user keeps only the newer password of a rotation, because the client cannot read the row otherwise. The
 * other rows stay as they are. A client copies those that it knows byte for byte, and stops at any other, so its
 * backup is either whole or not made.
 */
export function rowsAtLevel(chunk: Bytes, level: FeatureLevel): Bytes {
  const writer = new ByteWriter(chunk.length);
  for (const row of decodeRows(chunk))
    if (equalBytes(row.key, metaKey)) writeRow(writer, { ...row, record: metaAt(row.record, level) });
    else
      writeRow(
        writer,
        level < passwordsLevel && row.key[0] === usersPrefix
          ? { ...row, record: withOnePassword(row.key, row.record) }
          : row,
      );
  return writer.take();
}

function withOnePassword(key: Bytes, record: Bytes): Bytes {
  const stored = decodeRecord(record);
  const row = decodeUserRow(key, stored.value);
  return row.kind === "user"
    ? encodeRecord({ ...stored, value: encodeUserRow({ ...row, older: undefined }) })
    : record;
}

function metaAt(record: Bytes, level: FeatureLevel): Bytes {
  const stored = decodeRecord(record);
  // Accept any feature level here: this server runs on that state, so it supports the level.
  const meta = readMeta({ get: () => stored.value }, Number.POSITIVE_INFINITY);
  return encodeRecord({ ...stored, value: encodeMeta({ ...meta, level: Math.min(meta.level, level) }) });
}

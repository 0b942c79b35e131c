import { metaKey } from "../kv/keys.ts";
import { encodeMeta, readMeta } from "../kv/meta.ts";
import { decodeRows, writeRow } from "../leveldb/install/row-chunk.ts";
import { decodeRecord, encodeRecord } from "../leveldb/record.ts";
import { type Bytes, equalBytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";

/**
 * Returns a chunk of a snapshot for a client of an earlier release, which refuses a meta row above its own `level`.
 *
 * The other rows stay as they are. A client copies those that it knows byte for byte, and stops at any other, so its backup
 * is either whole or not made.
 */
export function rowsAtLevel(chunk: Bytes, level: FeatureLevel): Bytes {
  const writer = new ByteWriter(chunk.length);
  for (const row of decodeRows(chunk))
    writeRow(writer, equalBytes(row.key, metaKey) ? { ...row, record: metaAt(row.record, level) } : row);
  return writer.take();
}

function metaAt(record: Bytes, level: FeatureLevel): Bytes {
  const stored = decodeRecord(record);
  // Accept any feature level here: this server runs on that state, so it supports the level.
  const meta = readMeta({ get: () => stored.value }, Number.POSITIVE_INFINITY);
  return encodeRecord({ ...stored, value: encodeMeta({ ...meta, level: Math.min(meta.level, level) }) });
}

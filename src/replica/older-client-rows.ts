import { type FeatureLevel, historyLevel } from "../kv/feature-level.ts";
import { eventPrefix, metaKey } from "../kv/keys.ts";
import { encodeMeta, readMeta } from "../kv/meta.ts";
import { decodeRows, writeRow } from "../leveldb/install/row-chunk.ts";
import { decodeRecord, encodeRecord } from "../leveldb/record.ts";
import { type Bytes, equalBytes } from "../lib/bytes.ts";
import { ByteWriter } from "../lib/codec.ts";

/**
 * Translates the rows of a snapshot for a client of an earlier release, which refuses a meta row above its own level.
 *
 * The rows that a backup keeps stay as they are. A client copies those that it knows byte for byte, and stops at any
 * other, so its backup is either whole or not made.
 */
export class OlderClientRows {
  /** The number of rows in all translated chunks. */
  count = 0;
  readonly #level: FeatureLevel;

  constructor(level: FeatureLevel) {
    this.#level = level;
  }

  translate(chunk: Bytes): Bytes {
    const writer = new ByteWriter(chunk.length);
    for (const row of decodeRows(chunk)) {
      // No backup keeps events, and a client from before the history would stop at them.
      if (row.key[0] === eventPrefix && this.#level < historyLevel) continue;
      writeRow(writer, equalBytes(row.key, metaKey) ? { ...row, record: this.#metaOf(row.record) } : row);
      this.count++;
    }
    return writer.take();
  }

  #metaOf(record: Bytes): Bytes {
    const stored = decodeRecord(record);
    // This server runs on that state, so it knows its level.
    const meta = readMeta({ get: () => stored.value }, Number.POSITIVE_INFINITY);
    return encodeRecord({
      ...stored,
      value: encodeMeta({ ...meta, level: Math.min(meta.level, this.#level) }),
    });
  }
}

import type { BackupRow, OtherRow } from "../env/sqlite-backup.ts";
import {
  attachedPrefix,
  bootsKey,
  configurationKey,
  eventPrefix,
  expiryPrefix,
  leasePrefix,
  metaKey,
  sessionPrefix,
  userKey,
} from "../kv/keys.ts";
import type { LiveRow } from "../leveldb/install/row-chunk.ts";
import { decodeRecord, type KeyRecord, withLifetime } from "../leveldb/record.ts";
import { type Bytes, emptyBytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";

/** A row of the replicated state. The first byte of its key says what the row contains (kv/keys.ts). */
export interface StateRow extends KeyRecord {
  readonly key: Bytes;
}

/** A row of a backup file. */
export type SavedRow = BackupRow | OtherRow;

const leftOut: ReadonlySet<number | undefined> = new Set([
  sessionPrefix[0],
  configurationKey[0],
  bootsKey[0],
  eventPrefix,
]);
/** The first bytes of the rows that a backup saves as they are: leases, their keys, and the expiry index. */
export const otherPrefixes: ReadonlySet<number | undefined> = new Set([
  attachedPrefix,
  leasePrefix,
  expiryPrefix,
]);
export const userByte = userKey(emptyBytes)[0]!;

/** Decodes a row. The value is a part of the row's bytes, not a copy. Throws DecodeError when the row is damaged. */
export function stateRowOf({ key, sequence, record }: LiveRow): StateRow {
  const stored = decodeRecord(record);
  const { value, created, count } = stored;
  return withLifetime({ key, value, created, modified: sequence, count }, stored);
}

/**
 * Returns how a backup treats a row. It saves the keys of the users, the rows of `otherPrefixes`, and the meta record: one
 * row with facts about the whole state.
 *
 * It leaves out what belongs only to the old cluster: its members (the configuration), the results of its clients'
 * last writes (the sessions), the list of the starts of its server processes (the boots), and the history (the events).
 *
 * Throws FORMAT for an unknown kind of row, so that a backup never leaves out data without an error.
 */
export function kindOfRow({ key }: StateRow): "user" | "meta" | "other" | "left out" {
  const [first] = key;
  if (first === userByte) return "user";
  if (first === metaKey[0]) return "meta";
  if (otherPrefixes.has(first)) return "other";
  if (leftOut.has(first)) return "left out";
  throw new KvraftError(
    "FORMAT",
    `Cannot back up the state: it has rows of the unknown kind ${first ?? "(empty key)"}; use the version of kvraft ` +
      "that the servers have",
  );
}

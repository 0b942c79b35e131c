import type { BackupRow, OtherRow } from "../env/tables/sqlite-backup.ts";
import {
  attachedPrefix,
  bootsKey,
  configurationKey,
  eventPrefix,
  leasePrefix,
  metaKey,
  partPrefix,
  sessionPrefix,
  signingKeysKey,
  userKey,
  usersPrefix,
} from "../kv/keys.ts";
import type { LiveRow } from "../leveldb/install/row-chunk.ts";
import { decodeRecord } from "../leveldb/record.ts";
import { type Bytes, emptyBytes, equalBytes } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";
import { type StoreRecord, withLifetime } from "../lib/store-record.ts";
import { expiryPrefix } from "../wire/expiry-row.ts";

/** A row of the replicated state. The first byte of its key says what the row contains (kv/keys.ts). */
export interface StateRow extends StoreRecord {
  readonly key: Bytes;
}

/** A row of a backup file. */
export type SavedRow = BackupRow | OtherRow;

const leftOut: ReadonlySet<number | undefined> = new Set([
  sessionPrefix[0],
  configurationKey[0],
  bootsKey[0],
  eventPrefix,
  partPrefix,
]);
/**
 * Key prefixes of the internal rows that a backup copies unchanged: leases, their attached keys, expiry times, and user
 * accounts with their roles.
 */
export const otherPrefixes: ReadonlySet<number | undefined> = new Set([
  attachedPrefix,
  leasePrefix,
  expiryPrefix,
  usersPrefix,
]);
export const userByte = userKey(emptyBytes)[0]!;

/** Decodes a row. The returned value shares memory with `record`. Throws DecodeError when the row is corrupt. */
export function stateRowOf({ key, sequence, record }: LiveRow): StateRow {
  const stored = decodeRecord(record);
  const { value, created, count } = stored;
  return withLifetime({ key, value, created, modified: sequence, count }, stored);
}

/** Returns the row as a backup has it, or undefined if a backup has no such row. */
export function savedRowOf(row: StateRow): SavedRow | undefined {
  const kind = kindOfRow(row);
  if (kind === "user") return { ...row, key: row.key.subarray(1) };
  return kind === "other" ? { storeKey: row.key, value: row.value } : undefined;
}

/**
 * Classifies a store row for a backup, which saves the first three kinds:
 *
 * - `user`: a key that a client has written
 * - `meta`: the meta row, which holds the feature level, the revision and the clocks
 * - `other`: leases, expiry times, user accounts and roles
 * - `left out`: rows that only the old cluster needs (members, sessions, server starts, events, signing keys)
 *
 * Throws FORMAT for an unknown key prefix, so that a backup never drops data silently.
 */
export function kindOfRow({ key }: Pick<StateRow, "key">): "user" | "meta" | "other" | "left out" {
  const [first] = key;
  if (first === userByte) return "user";
  if (first === metaKey[0]) return "meta";
  if (equalBytes(key, signingKeysKey)) return "left out";
  if (otherPrefixes.has(first)) return "other";
  if (leftOut.has(first)) return "left out";
  throw new KvraftError(
    "FORMAT",
    `Cannot back up the state: it has rows of the unknown kind ${first ?? "(empty key)"}; use the version of kvraft ` +
      "that the servers have",
  );
}

import { expiryIndexStart } from "../kv/expiry/expiry-index.ts";
import { revisionsAhead } from "../kv/history/restored-revision.ts";
import { leasePrefix, metaKey, userKey } from "../kv/keys.ts";
import { decodeLeaseTimes, encodeLeaseTimes, noDeadlineMs } from "../kv/lease/lease-rows.ts";
import { encodeMeta, readMeta } from "../kv/meta.ts";
import { writePutRow } from "../leveldb/install/row-chunk.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteWriter, DecodeError } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import { bornAheadMsMax } from "../replica/replica-limits.ts";
import { checkTime } from "../wire/command-head.ts";
import type { Backup } from "./backup.ts";
import { eventRowsOf } from "./last-events.ts";
import { type SavedRow, userByte } from "./state-row.ts";

/** `restoredState` yields a chunk of rows as soon as the chunk has at least this many bytes. */
const chunkBytesMax = 1024 * 1024;

/**
 * A restore moves the cluster's lease clock forward by this many ms. The new cluster can then recognize and refuse client
 * sessions of the old cluster, because they started before the jump. A session's start time may be up to `bornAheadMsMax` ms
 * ahead of the lease clock, so the jump must be larger than that.
 */
const clockAheadMs = bornAheadMsMax + 1;

/** Returns the revision at which the restored cluster begins. Throws INVALID_ARGUMENT when it would be too high. */
export function restoredRevision({ revision }: Pick<Backup, "revision">): number {
  const restored = revision + revisionsAhead;
  // Leave room for `revisionsAhead` more writes before the revision exceeds the largest safe integer.
  if (restored + revisionsAhead <= Number.MAX_SAFE_INTEGER) return restored;
  throw new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot restore the backup: its revision is ${revision}, a restored cluster begins ${revisionsAhead} later, and there ` +
      "are no revisions above 2^53; put the keys into an empty cluster instead",
  );
}

/**
 * Yields the initial store content of a restored cluster: the backup's rows and a new meta record, but no member list.
 * The rows come in key order, in the chunk format of leveldb/install/row-chunk.ts.
 */
export function* restoredState(
  backup: Backup,
  saved: Iterable<SavedRow>,
  revision: number = restoredRevision(backup),
): Generator<Bytes> {
  const writer = new ByteWriter(chunkBytesMax);
  const addOther = (key: Bytes, value: Bytes): void =>
    writePutRow(writer, key, { value, created: revision, modified: revision, count: 1 });
  const events = revision === backup.revision ? (backup.lastEvents?.() ?? []) : [];
  // The rows that no backup has are merged in by their first bytes, which no saved row shares.
  const added = [...eventRowsOf(revision, events), { key: metaKey, value: restoredMeta(backup, revision) }];
  for (const row of saved) {
    const first = "storeKey" in row ? row.storeKey[0]! : userByte;
    for (; added.length > 0 && added[0]!.key[0]! < first; added.shift())
      addOther(added[0]!.key, added[0]!.value);
    if ("storeKey" in row)
      addOther(row.storeKey, first === leasePrefix ? restoredLease(row.value, backup) : row.value);
    else writePutRow(writer, userKey(row.key), row);
    if (writer.length < chunkBytesMax) continue;
    yield writer.copy();
    writer.clear();
  }
  for (const { key, value } of added) addOther(key, value);
  if (writer.length > 0) yield writer.copy();
}

/**
 * Returns the stored value of a lease with `clockAheadMs` added to its deadline. A restore advances the lease clock by the
 * same amount, so the lease keeps its remaining time. One that a standby has held gets its full time to live.
 */
export function restoredLease(
  value: Bytes,
  { clockMs, standby }: Pick<Backup, "clockMs" | "standby">,
): Bytes {
  try {
    const { ttlMs, deadlineMs } = decodeLeaseTimes(value);
    if (deadlineMs === noDeadlineMs && standby !== undefined) return value;
    const endsMs = deadlineMs === noDeadlineMs ? clockMs + ttlMs : checkTime(deadlineMs);
    return encodeLeaseTimes({ ttlMs, deadlineMs: endsMs + clockAheadMs });
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new KvraftError("CORRUPTION", `Cannot restore a lease: ${error.message}; use another backup`);
  }
}

/**
 * Encodes the feature level, revision and clocks of a restored cluster. The cluster's history starts at `revision`.
 *
 * A backup has no client sessions, so the new cluster could apply a retried write of the old cluster a second time. To
 * prevent this, it refuses all sessions that began at or before `bornFloorMs`, a time `bornAheadMsMax` after the backup. Its
 * lease clock starts after `bornFloorMs`, so it accepts new sessions.
 */
export function restoredMeta(
  { level, clockMs, expiringKeys, standby }: Pick<Backup, "level" | "clockMs" | "expiringKeys" | "standby">,
  revision: number,
  historyBytes = 0,
): Bytes {
  const bornFloorMs = clockMs + bornAheadMsMax;
  const empty = readMeta({ get: () => undefined });
  const clock = { clockMs: clockMs + clockAheadMs, wallMs: clockMs + clockAheadMs, bornFloorMs };
  const walkFrom = expiringKeys === undefined ? empty.walkFrom : expiryIndexStart;
  return encodeMeta({
    ...empty,
    walkFrom,
    // A standby's partly received revision is not restored, so reset the count of its stored parts.
    standby: standby && { ...standby, progress: { ...standby.progress, parts: 0 } },
    level,
    revision,
    compactRevision: revision,
    historyBytes,
    ...clock,
  });
}

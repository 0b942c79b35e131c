import { checkTime } from "../kv/command-head.ts";
import { expiryIndexStart } from "../kv/expiry/expiry-index.ts";
import { leasePrefix, metaKey, userKey } from "../kv/keys.ts";
import { decodeLeaseTimes, encodeLeaseTimes } from "../kv/lease/lease-rows.ts";
import { encodeMeta, readMeta } from "../kv/state-machine.ts";
import { encodeRecord } from "../leveldb/record.ts";
import type { Bytes } from "../lib/bytes.ts";
import { ByteWriter, DecodeError } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import { bornAheadMsMax } from "../replica/replica-limits.ts";
import type { Backup } from "./backup.ts";
import type { SavedRow, StateRow } from "./state-row.ts";

/** A chunk of rows ends with the row that reaches this number of bytes. */
const chunkBytesMax = 1024 * 1024;

/**
 * The revision of a cluster is a number that rises with each write. A restored cluster begins at the revision of the backup
 * plus this number. So it does not reuse the revisions of writes that the old cluster made after the backup, unless there
 * were more than this number.
 */
const revisionsAhead = 2 ** 32;
/** The lease time of a restored cluster begins this many milliseconds after that of the backup: see `restoredMeta`. */
const clockAheadMs = bornAheadMsMax + 1;

/** Returns the revision at which the restored cluster begins. Throws INVALID_ARGUMENT when it would be too high. */
export function restoredRevision({ revision }: Pick<Backup, "revision">): number {
  const restored = revision + revisionsAhead;
  // The new cluster must have room for at least `revisionsAhead` writes: each one raises the revision by 1.
  if (restored + revisionsAhead <= Number.MAX_SAFE_INTEGER) return restored;
  throw new KvraftError(
    "INVALID_ARGUMENT",
    `Cannot restore the backup: its revision is ${revision}, a restored cluster begins ${revisionsAhead} later, and there ` +
      "are no revisions above 2^53; put the keys into an empty cluster instead",
  );
}

/**
 * Returns the replicated state of a new cluster that has no members yet: the rows of the backup and the revision. The
 * chunks have the format of leveldb/install/row-chunk.ts, and come in order.
 */
export function* restoredState(backup: Backup, saved: Iterable<SavedRow>): Generator<Bytes> {
  const writer = new ByteWriter(chunkBytesMax);
  for (const row of rowsOf(backup, saved)) {
    writeRow(writer, row);
    if (writer.length < chunkBytesMax) continue;
    yield writer.copy();
    writer.clear();
  }
  if (writer.length > 0) yield writer.copy();
}

function* rowsOf(backup: Backup, saved: Iterable<SavedRow>): Generator<StateRow> {
  const revision = restoredRevision(backup);
  const life = { created: revision, modified: revision, count: 1 };
  // The meta record has its place among the other rows. It leaves this list when it is yielded.
  const meta = [{ key: metaKey, value: restoredMeta(backup, revision), ...life }];
  for (const row of saved) {
    if (!("storeKey" in row)) {
      yield { ...row, key: userKey(row.key) };
      continue;
    }
    const { storeKey: key, value } = row;
    if (key[0]! > metaKey[0]!) yield* meta.splice(0);
    yield { key, value: key[0] === leasePrefix ? restoredLease(value) : value, ...life };
  }
  yield* meta;
}

/** Moves the deadline of a lease as far as lease time moves. So the lease has the time that it had left in the backup. */
function restoredLease(value: Bytes): Bytes {
  try {
    const { ttlMs, deadlineMs } = decodeLeaseTimes(value);
    return encodeLeaseTimes({ ttlMs, deadlineMs: checkTime(deadlineMs) + clockAheadMs });
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new KvraftError("CORRUPTION", `Cannot restore a lease: ${error.message}; use another backup`);
  }
}

/**
 * Returns the meta record of the restored state. It contains the level, the revision and the clocks. There is no
 * history: the restored revision is the oldest one that can be read.
 *
 * A session is the numbered writes of one client. By the numbers, the servers recognize a write that a client sends again.
 * The backup does not contain the sessions of the old cluster. So the new cluster must refuse them. Otherwise it could apply
 * a write again that the backup already contains.
 *
 * The birth time of a session shows whether it is old. This is the lease time at which the session began, and lease time is
 * a clock of the cluster. All sessions before the backup were born at `bornFloorMs` or earlier. The lease time of the new
 * cluster starts above `bornFloorMs`, so new sessions are born later.
 */
function restoredMeta({ level, clockMs, expiringKeys }: Backup, revision: number): Bytes {
  const bornFloorMs = clockMs + bornAheadMsMax;
  const empty = readMeta({ get: () => undefined });
  const clock = { clockMs: clockMs + clockAheadMs, wallMs: clockMs + clockAheadMs, bornFloorMs };
  const walkFrom = expiringKeys === undefined ? empty.walkFrom : expiryIndexStart;
  return encodeMeta({ ...empty, walkFrom, level, revision, compactRevision: revision, ...clock });
}

function writeRow(writer: ByteWriter, row: StateRow): void {
  const { key, modified } = row;
  const record = encodeRecord({ ...row, isTombstone: false, isComplete: true });
  writer.varint(modified);
  writer.varint(key.length);
  writer.varint(record.length);
  writer.raw(key);
  writer.raw(record);
}

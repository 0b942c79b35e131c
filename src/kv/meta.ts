import { type Bytes, copyBytes, emptyBytes } from "../lib/bytes.ts";
import { ByteReader, ByteWriter } from "../lib/codec.ts";
import { KvraftError } from "../lib/error.ts";
import type { FeatureLevel } from "../wire/feature-level.ts";
import {
  backupRecordLevel,
  checkFeatureLevel,
  historyLevel,
  incarnationLevel,
  leaseLevel,
  purgeLevel,
  standbyLevel,
  supportedLevel,
} from "../wire/feature-level.ts";
import { decodeRoleRecord, encodeRoleRecord, type RoleRecord } from "../wire/standby/role-record.ts";
import { metaKey } from "./keys.ts";
import { decodeProgress, encodeProgress, type FollowProgress } from "./standby/progress.ts";
import type { StateStore } from "./state-store.ts";
import { noBackupRecord, type StoredBackupRecord } from "./stored-backup-record.ts";

const emptyMeta: Meta = {
  level: 1,
  revision: 1,
  clockMs: 0,
  wallMs: 0,
  bornFloorMs: 0,
  hash: 0,
  compactRevision: 1,
  historyBytes: 0,
  walkFrom: emptyBytes,
  backups: noBackupRecord,
};

/** The version of the format in which the state machine stores its state. A build reads only its own version. */
const stateVersion = 5;

export interface StandbyMeta {
  readonly role: RoleRecord;
  readonly progress: FollowProgress;
}

interface Meta {
  readonly level: FeatureLevel;
  readonly revision: number;
  readonly clockMs: number;
  /** The cluster's date and time at the last applied command, in ms since 1970. */
  readonly wallMs: number;
  readonly bornFloorMs: number;
  readonly hash: number;
  /** The oldest revision that can be read. */
  readonly compactRevision: number;
  /** The approximate total size of all key changes ever recorded, in bytes. Discarding old history does not lower it. */
  readonly historyBytes: number;
  /** The key of the expiry index at which the next scan for expired keys starts. All rows before it are tombstones. */
  readonly walkFrom: Bytes;
  /** See `State.purgeIndex`. */
  readonly purgeIndex?: number;
  /** See `State.incarnation`. */
  readonly incarnation?: string | undefined;
  readonly backups?: StoredBackupRecord;
  /** Absent in a cluster that has never had to do with a standby. */
  readonly standby?: StandbyMeta | undefined;
}

/**
 * Encodes `Meta`, the record in which the store keeps the state machine's feature level, revision, clocks and hash:
 *
 *     meta    := version of the state u8 (5), level u16, revision varint, clockMs varint, wallMs varint, bornFloorMs varint,
 *                hash u32, [history], [expiry], [backups], [standby], [purge], [incarnation id]
 *     history := compactRevision varint, historyBytes varint            from level 2 on
 *     expiry  := walkFrom bytes                                         from level 3 on
 *     backups := version varint, record bytes                           from level 8 on
 *     standby := 0 | 1, record, progress (standby/)                     from level 8 on
 *     purge   := purgeIndex varint                                      from level 9 on
 *     incarnation                                                       from level 7 on, if the cluster has one
 *
 * The parts in brackets are written only after the cluster has reached their feature level. Until then, older
 * builds that do not know these fields can still read the record.
 */
export function encodeMeta(meta: Meta): Bytes {
  const writer = new ByteWriter(32);
  writer.u8(stateVersion);
  writer.u16(meta.level);
  writer.varint(meta.revision);
  writer.varint(meta.clockMs);
  writer.varint(meta.wallMs);
  writer.varint(meta.bornFloorMs);
  writer.u32(meta.hash);
  if (meta.level >= historyLevel) {
    writer.varint(meta.compactRevision);
    writer.varint(meta.historyBytes);
  }
  if (meta.level >= leaseLevel) writer.bytes(meta.walkFrom);
  if (meta.level >= backupRecordLevel) {
    const { version, record } = meta.backups ?? noBackupRecord;
    writer.varint(version);
    writer.bytes(record);
  }
  if (meta.level >= standbyLevel) {
    writer.u8(Number(meta.standby !== undefined));
    if (meta.standby !== undefined) {
      encodeRoleRecord(writer, meta.standby.role);
      encodeProgress(writer, meta.standby.progress);
    }
  }
  if (meta.level >= purgeLevel) writer.varint(meta.purgeIndex ?? 0);
  if (meta.level >= incarnationLevel && meta.incarnation !== undefined) writer.id(meta.incarnation);
  return writer.take();
}

/**
 * Reads the state's metadata from the store, or returns `emptyMeta` if there is none. Throws LEVEL if the stored feature
 * level is above `supported`: a newer release wrote the record, and its format may be unknown.
 */
export function readMeta(store: Pick<StateStore, "get">, supported = supportedLevel): Meta {
  const record = store.get(metaKey);
  if (record === undefined) return emptyMeta;
  const reader = new ByteReader(record);
  const version = reader.u8();
  if (version !== stateVersion)
    throw new KvraftError(
      "FORMAT",
      `Cannot read the state: it has version ${version}, but this kvraft reads ${stateVersion}; ` +
        "use the version that wrote it",
    );
  const level = reader.u16();
  checkFeatureLevel("the stored state", level, supported);
  const revision = reader.varint();
  const meta = {
    level,
    revision,
    clockMs: reader.varint(),
    wallMs: reader.varint(),
    bornFloorMs: reader.varint(),
    hash: reader.u32(),
    compactRevision: level < historyLevel ? revision : reader.varint(),
    historyBytes: level < historyLevel ? 0 : reader.varint(),
    walkFrom: level < leaseLevel ? emptyBytes : reader.bytes(),
    backups:
      level < backupRecordLevel
        ? noBackupRecord
        : { version: reader.varint(), record: copyBytes(reader.bytes()) },
    standby:
      level < standbyLevel || reader.u8() === 0
        ? undefined
        : { role: decodeRoleRecord(reader), progress: decodeProgress(reader) },
    purgeIndex: level < purgeLevel ? 0 : reader.varint(),
    incarnation: level < incarnationLevel || reader.remaining === 0 ? undefined : reader.id(),
  };
  reader.end();
  return meta;
}

/**
 * The method Feed, by which a standby pulls the changes of a source that is kvraft.
 *
 *     request := token varint, number varint, standby (kv/standby/role-record.ts), lagMs varint, [start]
 *     start   := cluster id, revision varint, position (kv/standby/progress.ts)
 *     answer  := cluster id, level varint, 0, text                  the history contradicts `start`, or has a gap
 *              | cluster id, level varint, 1, batch, wallMs varint
 *     batch   := mark varint, flags u8, heldMs varint, [position], [moment], changes bytes (kv/standby/mirrored-changes.ts)
 *     flags   := 1 it has a position | 2 it has a moment
 *     moment  := record (kv/standby/role-record.ts), compactRevision varint, bridgeMs varint
 *
 * Request 0 opens the feed that the random `token` names. The source *reads* all changes up to its present state, and
 * answers with as many batches as that takes. The last one has the moment. `heldMs` is the time from the arrival of the
 * request to the begin of a read, or 0. `wallMs` is the source's wall time at the answer.
 */
import type { FeatureLevel } from "../kv/feature-level.ts";
import { decodePosition, encodePosition, type SourcePosition } from "../kv/standby/progress.ts";
import {
  decodeOtherCluster,
  decodeRoleRecord,
  encodeOtherCluster,
  encodeRoleRecord,
  type RoleRecord,
  roleTextBytesMax,
} from "../kv/standby/role-record.ts";
import type { Bytes } from "../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../lib/codec.ts";
import type { OtherCluster } from "../lib/standby-status.ts";
import type { FeedStart } from "./source.ts";

export interface FeedRequest {
  readonly token: number;
  readonly number: number;
  readonly standby: OtherCluster;
  readonly lagMs: number;
  readonly start: FeedStart | undefined;
}

export interface SentMoment {
  readonly record: RoleRecord;
  readonly compactRevision: number;
  /** 0 if unknown. */
  readonly bridgeMs: number;
}

export interface SentBatch {
  readonly mark: number;
  readonly heldMs: number;
  readonly position: SourcePosition | undefined;
  readonly moment: SentMoment | undefined;
  readonly changes: Bytes;
}

export interface FeedAnswer {
  readonly clusterId: string;
  readonly level: FeatureLevel;
  /** A text says why the feed cannot go on. */
  readonly batch: (SentBatch & { readonly wallMs: number }) | string;
}

export function encodeFeedRequest(writer: ByteWriter, request: FeedRequest): void {
  writer.varint(request.token);
  writer.varint(request.number);
  encodeOtherCluster(writer, request.standby);
  writer.varint(request.lagMs);
  if (request.start === undefined) return;
  writer.id(request.start.clusterId);
  writer.varint(request.start.revision);
  encodePosition(writer, request.start.position);
}

/** Throws DecodeError. */
export function decodeFeedRequest(reader: ByteReader): FeedRequest {
  return {
    token: reader.varint(),
    number: reader.varint(),
    standby: decodeOtherCluster(reader),
    lagMs: reader.varint(),
    start:
      reader.remaining === 0
        ? undefined
        : { clusterId: reader.id(), revision: reader.varint(), position: decodePosition(reader) },
  };
}

export function encodeFeedAnswer(writer: ByteWriter, { clusterId, level, batch }: FeedAnswer): void {
  writer.id(clusterId);
  writer.varint(level);
  writer.u8(Number(typeof batch !== "string"));
  if (typeof batch === "string") return writer.text(batch);
  const { position, moment } = batch;
  writer.varint(batch.mark);
  writer.u8((position === undefined ? 0 : 1) | (moment === undefined ? 0 : 2));
  writer.varint(batch.heldMs);
  if (position !== undefined) encodePosition(writer, position);
  if (moment !== undefined) {
    encodeRoleRecord(writer, moment.record);
    writer.varint(moment.compactRevision);
    writer.varint(moment.bridgeMs);
  }
  writer.bytes(batch.changes);
  writer.varint(batch.wallMs);
}

/** What follows a level above `levelMax` may have any form, and is not read. Throws DecodeError. */
export function decodeFeedAnswer(reader: ByteReader, levelMax: FeatureLevel): FeedAnswer {
  const [clusterId, level] = [reader.id(), reader.varint()];
  if (level > levelMax) return { clusterId, level, batch: "" };
  if (reader.u8() === 0) return { clusterId, level, batch: reader.text(roleTextBytesMax) };
  const [mark, flags, heldMs] = [reader.varint(), reader.u8(), reader.varint()];
  if (flags === 2 || flags > 3) throw new DecodeError(`a batch of changes has the flags ${flags}`);
  const position = flags === 0 ? undefined : decodePosition(reader);
  const moment =
    flags === 3
      ? { record: decodeRoleRecord(reader), compactRevision: reader.varint(), bridgeMs: reader.varint() }
      : undefined;
  const [changes, wallMs] = [reader.bytes(), reader.varint()];
  return { clusterId, level, batch: { mark, heldMs, position, moment, changes, wallMs } };
}

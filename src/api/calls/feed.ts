/**
 * The call Feed, by which a standby pulls the changes of a source that is kvraft.
 *
 *     answer  := cluster id, level varint, 0, text                  the history contradicts `start`, or has a gap
 *              | cluster id, level varint, 1, batch, wallMs varint
 *     batch   := mark varint, flags u8, heldMs varint, [position], [moment], changes bytes (mirrored-changes.ts)
 *     flags   := 1 it has a position | 2 it has a moment
 *
 * Request 0 opens the feed that the random `token` names. The source *reads* all changes up to its present state, and
 * answers with as many batches as that takes. The last one has the moment. `heldMs` is the time from the arrival of the
 * request to the begin of a read, or 0. `wallMs` is the source's wall time at the answer.
 */

import type { Bytes } from "../../lib/bytes.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type { OtherCluster } from "../../lib/standby-status.ts";
import { method } from "../../rpc/method.ts";
import type { FeatureLevel } from "../../wire/feature-level.ts";
import { standbyLevel, supportedLevel } from "../../wire/feature-level.ts";
import { type RoleRecord, roleTextBytesMax } from "../../wire/standby/role-record.ts";
import { decodePosition, encodePosition, type SourcePosition } from "../../wire/standby/source-position.ts";
import { declareCall } from "../call.ts";
import { codec } from "../codec.ts";
import { otherClusterCodec, roleRecordCodec } from "./standby.ts";

/** The feed begins after `revision`. It halts as `diverged` if the source contradicts `position`, or has a gap. */
export interface FeedStart {
  readonly clusterId: string;
  readonly revision: number;
  readonly position: SourcePosition;
}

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
  /** About how long a standby may be disconnected before the source compacts changes that it needs, in ms. 0 if unknown. */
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
  /** The next batch of changes, or a text that says why the feed cannot continue. */
  readonly batch: (SentBatch & { readonly wallMs: number }) | string;
}

const { struct, varint, id } = codec;
const position = { write: encodePosition, read: decodePosition };
const sentMoment = struct<SentMoment>({ record: roleRecordCodec, compactRevision: varint, bridgeMs: varint });

export const feedCall = declareCall({
  id: method.feed,
  request: struct<FeedRequest>({
    token: varint,
    number: varint,
    standby: otherClusterCodec,
    lagMs: varint,
    start: codec.trailing(struct<FeedStart>({ clusterId: id, revision: varint, position })),
  }),
  response: { write: writeAnswer, read: readAnswer },
  permission: "snapshot",
  route: "local",
  level: standbyLevel,
  needsUsers: true,
});

function writeAnswer(writer: ByteWriter, { clusterId, level, batch }: FeedAnswer): void {
  writer.id(clusterId);
  writer.varint(level);
  writer.u8(Number(typeof batch !== "string"));
  if (typeof batch === "string") return writer.text(batch);
  const { position, moment } = batch;
  writer.varint(batch.mark);
  writer.u8((position === undefined ? 0 : 1) | (moment === undefined ? 0 : 2));
  writer.varint(batch.heldMs);
  if (position !== undefined) encodePosition(writer, position);
  if (moment !== undefined) sentMoment.write(writer, moment);
  writer.bytes(batch.changes);
  writer.varint(batch.wallMs);
}

/**
 * Decodes an answer to Feed. If this build does not support the source's feature level, the rest may have any form and is
 * not read.
 */
function readAnswer(reader: ByteReader): FeedAnswer {
  const [clusterId, level] = [reader.id(), reader.varint()];
  if (level > supportedLevel) return { clusterId, level, batch: "" };
  if (reader.u8() === 0) return { clusterId, level, batch: reader.text(roleTextBytesMax) };
  const [mark, flags, heldMs] = [reader.varint(), reader.u8(), reader.varint()];
  if (flags === 2 || flags > 3) throw new DecodeError(`a batch of changes has the flags ${flags}`);
  const position = flags === 0 ? undefined : decodePosition(reader);
  const moment = flags === 3 ? sentMoment.read(reader) : undefined;
  const [changes, wallMs] = [reader.bytes(), reader.varint()];
  return { clusterId, level, batch: { mark, heldMs, position, moment, changes, wallMs } };
}

/**
 * The role of a cluster, as the log and the meta record have it.
 *
 *     record  := version varint, role u8, epoch varint, [other], [attempt id], count varint, withdrawn id*, [trouble]
 *     other   := kind u8, cluster id, address text
 *     trouble := kind u8, text
 *
 * A byte before each part in brackets says whether it is there. Words are their places in the lists below. The
 * withdrawn ids may begin with a note of the last promotion (promotion-note.ts).
 */

import { type ByteReader, type ByteWriter, DecodeError } from "../../lib/codec.ts";
import type {
  ClusterRole,
  OtherCluster,
  SourceKind,
  Trouble,
  TroubleKind,
} from "../../lib/standby-status.ts";
import {
  decodeNote,
  detachmentId,
  encodeNote,
  failoverId,
  isSelfFenceId,
  isSplitBrainId,
  noteIds,
  type PromotionNote,
  splitBrainId,
} from "./promotion-note.ts";

export interface RoleRecord {
  /** Rises with each change of this record. */
  readonly version: number;
  readonly role: ClusterRole;
  /** See `StandbyStatus`. A `follow` command applies only in its epoch. */
  readonly epoch: number;
  readonly other?: OtherCluster | undefined;
  /** The id of a planned promotion: the one under way, the one that has fenced this cluster, or has made it a primary. */
  readonly attempt?: string | undefined;
  /** The last attempts that were aborted. None of them can succeed any more, so their fences may be lifted. */
  readonly withdrawn: readonly string[];
  readonly trouble?: Trouble | undefined;
  /** The promotion that has last made this cluster a primary, until it follows another one. 0.9.0 notes none. */
  readonly promotion?: PromotionNote | undefined;
}

/** The record of a cluster that has never had to do with a standby. */
export const plainPrimary: RoleRecord = { version: 0, role: "primary", epoch: 0, withdrawn: [] };

export const withdrawnMax = 16;
export const roleTextBytesMax = 8192;

const roles: readonly ClusterRole[] = ["primary", "following", "fenced"];
const sourceKinds: readonly SourceKind[] = ["kvraft", "etcd"];
const troubleKinds: readonly TroubleKind[] = ["unreachable", "halted", "diverged", "two primaries"];

/** Whether the cluster has fenced itself, because the other one was promoted by force. */
export function isSelfFenced({ role, attempt, other }: RoleRecord): boolean {
  return role === "fenced" && attempt !== undefined && isSelfFenceId(attempt, other!.clusterId);
}

/** Whether an operator has run `standby detach` at this primary since it has last seen the other site follow. */
export function isDetachedPrimary({ withdrawn, epoch }: RoleRecord): boolean {
  return withdrawn.includes(detachmentId(epoch));
}

/** Whether this primary was promoted by a failover. A forced promotion without this mark may have been a drill. */
export function hasFailoverMark({ withdrawn, epoch }: RoleRecord): boolean {
  return withdrawn.includes(failoverId(epoch));
}

/** Whether the record reports a split brain with `clusterId`. A report by 0.16.0 names no cluster, and counts for any. */
export function reportsSplitBrain({ trouble, withdrawn }: RoleRecord, clusterId: string): boolean {
  const named = withdrawn.find(isSplitBrainId);
  return trouble?.kind === "two primaries" && (named === undefined || named === splitBrainId(clusterId));
}

export function encodeRoleRecord(writer: ByteWriter, record: RoleRecord): void {
  const { other, attempt, trouble, promotion } = record;
  const note = promotion === undefined ? [] : encodeNote(promotion, record.epoch);
  const withdrawn = [...note, ...record.withdrawn.slice(note.length - withdrawnMax)];
  writer.varint(record.version);
  writer.u8(roles.indexOf(record.role));
  writer.varint(record.epoch);
  writer.u8(Number(other !== undefined));
  if (other !== undefined) encodeOtherCluster(writer, other);
  writer.u8(Number(attempt !== undefined));
  if (attempt !== undefined) writer.id(attempt);
  writer.varint(withdrawn.length);
  for (const id of withdrawn) writer.id(id);
  writer.u8(Number(trouble !== undefined));
  if (trouble === undefined) return;
  writer.u8(troubleKinds.indexOf(trouble.kind));
  writer.text(trouble.text);
}

/** Throws DecodeError. */
export function decodeRoleRecord(reader: ByteReader): RoleRecord {
  const [version, role, epoch] = [reader.varint(), wordOf(roles, reader), reader.varint()];
  const other = reader.u8() === 0 ? undefined : decodeOtherCluster(reader);
  const attempt = reader.u8() === 0 ? undefined : reader.id();
  const count = reader.varint();
  if (count > withdrawnMax) throw new DecodeError(`a role has over ${withdrawnMax} aborted promotions`);
  const ids = Array.from({ length: count }, () => reader.id());
  const promotion = decodeNote(ids, epoch);
  const withdrawn = promotion === undefined ? ids : ids.slice(noteIds);
  const trouble =
    reader.u8() === 0
      ? undefined
      : { kind: wordOf(troubleKinds, reader), text: reader.text(roleTextBytesMax) };
  if (role !== "primary" && other === undefined) throw new DecodeError("a role lacks the other cluster");
  return { version, role, epoch, other, attempt, withdrawn, trouble, ...(promotion && { promotion }) };
}

export function encodeOtherCluster(writer: ByteWriter, { kind, clusterId, address }: OtherCluster): void {
  writer.u8(sourceKinds.indexOf(kind));
  writer.id(clusterId);
  writer.text(address);
}

export function decodeOtherCluster(reader: ByteReader): OtherCluster {
  return {
    kind: wordOf(sourceKinds, reader),
    clusterId: reader.id(),
    address: reader.text(roleTextBytesMax),
  };
}

function wordOf<Word>(words: readonly Word[], reader: ByteReader): Word {
  const word = words[reader.u8()];
  if (word === undefined)
    throw new DecodeError("the record of the cluster's standby role has a section of an unknown type");
  return word;
}

/** Returns the cause if the cluster is a standby that gets no more changes until a person acts. */
export function haltOf({ role, trouble }: RoleRecord): string | undefined {
  return role === "following" && trouble?.kind !== "unreachable" ? trouble?.text : undefined;
}

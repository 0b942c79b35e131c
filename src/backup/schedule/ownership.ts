/** Distinguishes the backups of this cluster from the backups of a cluster that runs on a copy of its disks. */

import { withoutControls } from "../../lib/text.ts";
import type { ChangeSource } from "../../replica/history/change-source.ts";
import { backupRecordLevel } from "../../wire/feature-level.ts";
import { type ClusterName, clusterKeyOf } from "../backup-name.ts";
import type { FileHead, UnreadHead } from "../file-heads.ts";
import { hasCommitted } from "../writer.ts";
import { type BackupRecord, writersOf } from "./backup-record.ts";

/** A file with this cluster's id that this process has not written. */
export interface ListedFile {
  readonly name: string;
  /** The cluster and the revision that the file's name states. */
  readonly cluster: ClusterName;
  readonly revision: number;
  /** Whether the file has appeared since this member became the backup member. */
  readonly isNew: boolean;
  readonly head: FileHead | UnreadHead;
}

/** This cluster's state, as of a linearizable read after the storage was listed. */
export interface OwnState {
  readonly cluster: ClusterName;
  readonly record: BackupRecord;
  readonly source: Pick<ChangeSource, "mark" | "revision" | "termAt" | "stampOf">;
}

/** The number of writer ids that the record keeps. The files of older writers were checked when they appeared. */
export const writersMax = 256;

/** Returns the evidence if a file proves a fork of the backups, and otherwise undefined. */
export async function forkIn(listedFile: ListedFile, own: OwnState): Promise<string | undefined> {
  const why = await evidenceIn(listedFile, own);
  const { name, head } = listedFile;
  const host = head.errorKind === undefined ? head.writer?.host : undefined;
  return why && `${name}${host === undefined ? "" : `, saved by ${withoutControls(host)},`} ${why}`;
}

async function evidenceIn(listedFile: ListedFile, own: OwnState): Promise<string | undefined> {
  const [{ head, isNew }, { record, source }, key] = [listedFile, own, clusterKeyOf(own.cluster)];
  if (clusterKeyOf(listedFile.cluster) !== key)
    return head.errorKind === undefined && head.writer?.parents?.includes(key)
      ? "has forked from this cluster"
      : undefined;
  const unknownChanges = "has changes that this cluster never had";
  if (listedFile.revision > source.revision) return unknownChanges;
  if (head.errorKind !== undefined)
    return isNew && head.errorKind === "no key" ? "is encrypted with another key" : undefined;
  if (!isOwnWriter(head, record)) return "was not written by this cluster";
  // A known writer id is not enough: a cluster that runs on a copy of our disks knows it too. But such a cluster has since
  // elected another leader, or its revisions have other timestamps.
  if (head.index > source.mark.index || (source.termAt(head.index) ?? head.term) !== head.term)
    return unknownChanges;
  const stamp = head.stamp === undefined ? undefined : await source.stampOf(head.revision);
  return stamp === undefined || stamp === head.stamp ? undefined : unknownChanges;
}

function isOwnWriter({ writer, level, index }: FileHead, record: BackupRecord): boolean {
  const { writerCount, sinceIndex = Infinity } = record;
  if (writer === undefined) return level >= backupRecordLevel || index < sinceIndex;
  return writer.number <= writerCount && hasCommitted(writersOf(record), writer) !== false;
}

/** A backup of version 0.1 has format 1. It differs from format 2 only in that it lacks the field `level`. */
import type { BackupFields } from "../../env/tables/sqlite-backup.ts";

const oldFormat = 1;
const nextFormat = 2;

/** The feature level of a cluster that is restored from the data of version 0.1. It rises by itself. */
export const oldLevel = 1;

export function isOldBackup(fields: ReadonlyMap<string, unknown>): boolean {
  return fields.get("format") === oldFormat;
}

/** Returns the fields that the same backup would have in format 2. */
export function fromOldFields(fields: ReadonlyMap<string, unknown>): ReadonlyMap<string, unknown> {
  return new Map(fields).set("format", nextFormat).set("level", oldLevel);
}

/** The reverse of `fromOldFields`: returns the fields that the checksum covers, in their order. */
export function toOldFields(fields: BackupFields): BackupFields {
  const old = new Map(fields).set("format", oldFormat);
  old.delete("level");
  return old;
}

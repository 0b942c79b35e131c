/**
 * A data directory in etcd's layout. People and tools take `member` for the member, so all its data lies there:
 *
 *     member/snap/db/       the data folder. etcd needs a file of this name, so it cannot start here
 *     member/wal/README     tools look for this folder, and some archivers drop an empty one
 *
 * A directory that is itself the data folder is called flat.
 */

import type { Disk } from "../env/disk/disk.ts";
import { isFile, isFolder } from "../env/disk/path-kind.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { KvraftError } from "../lib/error.ts";

export interface MemberLayout {
  /** In a flat directory, a file of this name keeps etcd out: the note. */
  readonly member: string;
  readonly snap: string;
  readonly wal: string;
  readonly db: string;
  /** An import or a move fills this folder, which then becomes `db`. */
  readonly newDb: string;
  /** The note has this name while a flat directory is being moved. */
  readonly moveMark: string;
  /** etcd's file `db` has this name while an import takes its place. */
  readonly importMark: string;
}

const dbPath = "/member/snap/db";
const walNoteName = "README";
const walNote = "kvraft keeps its log, with all other data of this member, in the folder ../snap/db.\n";

export function memberLayoutOf(directory: string): MemberLayout {
  const [member, db] = [`${directory}/member`, directory + dbPath];
  return {
    member,
    snap: `${member}/snap`,
    wal: `${member}/wal`,
    db,
    newDb: `${db}.new`,
    moveMark: `${member}.moving`,
    importMark: `${db}.replaced`,
  };
}

export function isFlat(dataFolder: string): boolean {
  return !dataFolder.endsWith(dbPath);
}

/** Beside a file `db`, which a later restore has brought, the mark is only a leftover. */
export function isImportUnfinished(disk: Disk, { importMark, db }: MemberLayout): boolean {
  return disk.exists(importMark) && !isFile(disk, db);
}

/** Returns the data folder for a path that a person has given: that folder, its data directory, or `member`. */
export function findDataFolder(disk: Disk, path: string): string {
  const layout = memberLayoutOf(path);
  if (disk.exists(layout.moveMark) || isImportUnfinished(disk, layout))
    throw new KvraftError(
      "FORMAT",
      `Cannot use "${path}": its server was stopped while it moved the data to "${layout.db}"; start the server, ` +
        "which finishes that",
    );
  if (disk.exists(`${path}/identity`)) return path;
  return [layout.db, `${path}/snap/db`].find((folder) => isFolder(disk, folder)) ?? path;
}

/** Creates a data folder if it is missing. In etcd's layout, a crash never leaves it without `wal`. */
export function createDataFolder(disk: Disk, folder: string): void {
  const wal = folder.endsWith(dbPath) ? memberLayoutOf(folder.slice(0, -dbPath.length)).wal : undefined;
  if (wal !== undefined) disk.createFolder(wal, "private");
  disk.createFolder(folder, "private");
  if (wal !== undefined) writeWalNote(disk, wal);
}

export function writeWalNote(disk: Disk, wal: string): void {
  disk.createFolder(wal, "private");
  if (!disk.exists(`${wal}/${walNoteName}`)) replaceFile(disk, wal, walNoteName, toUtf8(walNote));
}

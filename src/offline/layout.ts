/**
 * The names in a data directory. In etcd's layout, people and tools take `member` for the member, so all data lies there:
 *
 *     member/snap/db/       the data directory. etcd needs a file of this name, so it cannot start here
 *     member/wal/README     tools look for this directory, and some archivers drop an empty one
 *
 * A data directory that holds the node's files directly is called flat.
 */
import type { Disk } from "../env/disk/disk.ts";
import { isFile } from "../env/disk/path-kind.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import { toUtf8 } from "../lib/bytes.ts";
import { scratchName } from "../replica/datadir/scratch.ts";

/**
 * What a name in a data directory is. Any other name, such as that of an audit log or a key, is a person's, and stays as it
 * is.
 *
 * - `node`: a small file of the node. `replica/datadir` reads and writes it.
 * - `part`: a directory of the node.
 * - `mark`: a note for the next start, which stays when the node is replaced.
 * - `swap`: exists only while a forced node is built and takes the place of the old one.
 * - `old node`: a directory with the files of an earlier node, for a person to delete.
 * - `no data`: says nothing about the content.
 */
export type NameRole = "node" | "part" | "mark" | "swap" | "old node" | "no data";

const table = {
  identity: ["identity", "node"],
  boots: ["boots", "node"],
  admitted: ["admitted", "node"],
  condemned: ["condemned", "node"],
  condemnedBoots: ["condemned-boots", "node"],
  refusals: ["refusals", "node"],
  store: ["store", "part"],
  log: ["log", "part"],
  rejoin: ["rejoin", "mark"],
  authReset: ["auth-reset", "mark"],
  forceSpent: ["force-spent", "mark"],
  seeding: ["seeding", "mark"],
  scratch: [scratchName, "no data"],
  forceNew: ["force-new", "swap"],
  forceLeaving: ["force-leaving", "swap"],
  forceArriving: ["force-arriving", "swap"],
  setAside: ["set-aside", "old node"],
  setAsideLearner: ["set-aside-learner", "old node"],
  /** The prefix of the directory that keeps the old files after a quorum recovery. The new cluster's id follows it. */
  beforeForce: ["before-force-", "old node"],
  lock: ["LOCK", "no data"],
  lostAndFound: ["lost+found", "no data"],
  /** In a flat directory, `member` is a text file, which keeps etcd from starting there. */
  member: ["member", "no data"],
} as const satisfies Record<string, readonly [string, NameRole]>;

export const names = Object.fromEntries(Object.entries(table).map(([key, [name]]) => [key, name])) as {
  readonly [Key in keyof typeof table]: (typeof table)[Key][0];
};

/** The temporary file of `replaceFile` has the role of the file that it replaces. */
export function roleOf(name: string): NameRole | undefined {
  const own = name.startsWith(names.beforeForce) ? names.beforeForce : name.replace(/\.new$/, "");
  return Object.values(table).find(([each]) => each === own)?.[1];
}

export function namesWithRole(role: NameRole): string[] {
  return Object.values(table).flatMap(([name, own]) => (own === role ? name : []));
}

export interface MemberLayout {
  readonly member: string;
  readonly snap: string;
  readonly wal: string;
  readonly walNote: string;
  readonly db: string;
  /** An import or a move fills this directory, which then becomes `db`. */
  readonly newDb: string;
  /** A move makes this directory, which then becomes `member`. */
  readonly newMember: string;
  /** The text file `member` of a flat directory has this name while the directory is being moved to etcd's layout. */
  readonly moveMark: string;
  /** etcd's file `db` has this name while an import takes its place. */
  readonly importMark: string;
  /** etcd's file `db` has this name after the import. */
  readonly imported: string;
}

const dbPath = "/member/snap/db";
const walNoteName = "README";
const walNoteText = "kvraft keeps its log, with all other data of this member, in the folder ../snap/db.\n";

export function memberLayoutOf(directory: string): MemberLayout {
  return layoutBelow(`${directory}/${names.member}`);
}

/** Returns the paths of etcd's layout below `member`, which may also be a copy of that directory under another name. */
export function layoutBelow(member: string): MemberLayout {
  const db = `${member}/snap/db`;
  return {
    member,
    snap: `${member}/snap`,
    wal: `${member}/wal`,
    walNote: `${member}/wal/${walNoteName}`,
    db,
    newDb: `${db}.new`,
    newMember: `${member}.empty`,
    moveMark: `${member}.moving`,
    importMark: `${db}.replaced`,
    imported: `${db}.imported`,
  };
}

export function isFlat(dataDirectory: string): boolean {
  return !dataDirectory.endsWith(dbPath);
}

/** A server that has only waited for its cluster has a data directory, but no log and no store. */
export function holdsData(disk: Pick<Disk, "exists">, directory: string): boolean {
  const { db, newDb } = memberLayoutOf(directory);
  const hasNode = (directory: string): boolean =>
    namesWithRole("part").some((part) => disk.exists(`${directory}/${part}`));
  return [directory, db, newDb].some(hasNode) || isFile(disk, db);
}

/** Creates a data directory if it is missing. In etcd's layout, a crash never leaves it without `wal`. */
export function createDataDirectory(disk: Disk, directory: string): void {
  const wal = isFlat(directory) ? undefined : memberLayoutOf(directory.slice(0, -dbPath.length)).wal;
  if (wal !== undefined) disk.createFolder(wal, "private");
  disk.createFolder(directory, "private");
  if (wal !== undefined) writeWalNote(disk, wal);
}

export function writeWalNote(disk: Disk, wal: string): void {
  disk.createFolder(wal, "private");
  if (!disk.exists(`${wal}/${walNoteName}`)) replaceFile(disk, wal, walNoteName, toUtf8(walNoteText));
}

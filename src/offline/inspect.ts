/**
 * Tells what a data directory holds, and only reads. What a person has done to `member` must have the effect that it has in
 * etcd, or be refused.
 */
import type { EtcdSettings } from "../config/config.ts";
import type { Disk } from "../env/disk/disk.ts";
import { etcdContentOf } from "../env/disk/etcd-directory.ts";
import { isDirectory, isFile, namesIn } from "../env/disk/path-kind.ts";
import { isBolt } from "../etcd-format/snapshot/bolt-file.ts";
import { KvraftError } from "../lib/error.ts";
import { type DirectoryIdentity, isStarted, readIdentity } from "../replica/datadir/identity.ts";
import { isSwapping } from "./forced-swap.ts";
import { layoutBelow, type MemberLayout, memberLayoutOf, names, namesWithRole, roleOf } from "./layout.ts";
import { readMark } from "./set-aside.ts";
import { type OldIdentity, readOldIdentity } from "./version-0.1/old-identity.ts";

/** Why no server may start on the directory, and the remedy. */
export interface Objection {
  readonly problem: string;
  readonly advice: string;
}

/** What a data directory holds. */
export type DirectoryContent =
  | { readonly kind: "empty" }
  /** A crash has interrupted a quorum recovery or a rejoin, so the node's files are split between two directories. */
  | { readonly kind: "swapping" }
  | { readonly kind: "setting aside"; readonly target: string }
  /** `waiting`: a server has started, and belongs to no cluster yet. */
  | { readonly kind: "restoring" | "prepared" | "waiting" | "member"; readonly identity: DirectoryIdentity }
  | { readonly kind: "version 0.1"; readonly identity: OldIdentity; readonly error: KvraftError }
  /** Without `error`, there is a log or a store, but no identity. */
  | { readonly kind: "unreadable"; readonly error?: KvraftError };

export type DirectoryState = (
  | DirectoryContent
  /** Data of etcd, which a start with `importDataDir` may import. */
  | { readonly kind: "etcd" }
  /** A crash has interrupted the move to etcd's layout, or an import. */
  | { readonly kind: "moving" | "importing" }
  /** The directory belongs to another program, holds only part of a member, or holds two databases. */
  | ({ readonly kind: "refused" } & Objection)
) & {
  /** The data directory, or where it will be. */
  readonly directory: string;
  /**
   * Set if the content matches `kind`, but other files suggest that the operator meant the server to start on different
   * data.
   */
  readonly objection?: Objection | undefined;
};

export type EtcdLayoutSettings = Pick<EtcdSettings, "importDataDir" | "walDir">;

export const restoreAgain =
  'Move the directory away, and run "etcdutl snapshot restore FILE --data-dir DIR" with the flags of this member';

export function inspectDirectory(disk: Disk, root: string, etcd?: EtcdLayoutSettings): DirectoryState {
  const layout = memberLayoutOf(root);
  const { member, db, moveMark, walNote } = layout;
  if (isImportUnfinished(disk, layout)) return { kind: "importing", directory: db };
  const [hasFlat, isMoving] = [hasFlatState(disk, root), disk.exists(moveMark)];
  if (isMoving && !isFile(disk, db) && !(hasFlat && disk.exists(db)))
    return { kind: "moving", directory: db };
  const imports = etcd?.importDataDir === true;
  const usesMember = imports || isMoving || isDirectory(disk, db);
  if (hasFlat && !(usesMember && isDirectory(disk, member)))
    return { ...contentOf(disk, root), directory: root };
  if (isMoving || (hasFlat && !(isFile(disk, db) && isOfEarlierImport(disk, root))))
    return {
      kind: "refused",
      directory: root,
      problem: 'it holds data of kvraft beside the directory "member"',
      advice: "To go on with that data, move the directory away. To use the directory, move all else away",
    };
  if (isDirectory(disk, db)) return inspectMember(disk, member);
  if (imports && disk.exists(db)) return { kind: "etcd", directory: db };
  const directory = imports ? db : root;
  if (isFile(disk, member)) return { kind: "empty", directory, objection: onlyNote };
  const expectsMember = (imports || disk.exists(walNote)) && disk.exists(member);
  const objection =
    (expectsMember ? remainsOf(disk, layout) : etcdContentOf(disk, root)) ??
    (imports ? strayWalOf(disk, etcd.walDir) : undefined);
  return objection === undefined
    ? { kind: "empty", directory }
    : { kind: "refused", directory, ...objection };
}

/** For a directory `member`, or a copy of one, that has a data directory. */
export function inspectMember(disk: Disk, member: string): DirectoryState {
  const layout = layoutBelow(member);
  if (isImportUnfinished(disk, layout)) return { kind: "importing", directory: layout.db };
  return { ...contentOf(disk, layout.db), directory: layout.db, objection: objectionTo(disk, layout) };
}

function contentOf(disk: Disk, directory: string): DirectoryContent {
  if (isSwapping(disk, directory)) return { kind: "swapping" };
  const mark = readMark(disk, directory);
  if (mark?.stage === "moving") return { kind: "setting aside", target: `${directory}/${mark.folder}` };
  try {
    const identity = readIdentity(disk, directory);
    if (identity !== undefined) return { kind: kinds[identity.state], identity };
    return { kind: hasLogOrStore(disk, directory) ? "unreadable" : "empty" };
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const identity = error.code === "FORMAT" ? readOldIdentity(disk, directory) : undefined;
    return identity === undefined ? { kind: "unreadable", error } : { kind: "version 0.1", identity, error };
  }
}

const kinds = {
  restoring: "restoring",
  prepared: "prepared",
  alone: "waiting",
  forming: "waiting",
  formed: "member",
  joined: "member",
} as const;

/**
 * Whether an import of etcd's data was interrupted. If a later restore has brought a new file `db`, the marker is only a
 * leftover.
 */
function isImportUnfinished(disk: Disk, { importMark, db }: MemberLayout): boolean {
  return disk.exists(importMark) && !isFile(disk, db);
}

function hasFlatState(disk: Disk, root: string): boolean {
  return (
    [names.identity, names.rejoin, ...namesWithRole("swap")].some((name) => disk.exists(`${root}/${name}`)) ||
    hasLogOrStore(disk, root)
  );
}

function hasLogOrStore(disk: Disk, directory: string): boolean {
  const isData = (name: string): boolean => /^(\d+-\d+\.log|\d+\.run|MANIFEST)$/.test(name);
  return namesWithRole("part").some(
    (part) => !isFile(disk, `${directory}/${part}`) && disk.list(`${directory}/${part}`).some(isData),
  );
}

/** Whether the directory holds an unfinished import by 0.7.0, which wrote its files beside `member`. */
function isOfEarlierImport(disk: Disk, root: string): boolean {
  const identity = readIdentity(disk, root);
  return identity !== undefined && !isStarted(identity) && identity.origin?.founders !== undefined;
}

function objectionTo(disk: Disk, { member, db, wal }: MemberLayout): Objection | undefined {
  // Open only files with unknown names: closing a descriptor of LOCK would release the lock of a server in this process.
  const snapshot = disk
    .list(db)
    .find((name) => roleOf(name) === undefined && isSnapshot(disk, `${db}/${name}`));
  const foreign = snapshot === undefined ? walFileIn(disk, wal) : `${db}/${snapshot}`;
  if (foreign !== undefined)
    return {
      problem: `"${foreign}" is a file of etcd among the data of kvraft, and copying it there has restored nothing`,
      advice: `${restoreAgain}. To go on with the present data instead, remove that file`,
    };
  if (isDirectory(disk, wal) || !disk.exists(`${db}/${names.identity}`)) return undefined;
  return {
    problem: `"${wal}" is missing, but the data and the log of the member are still in "${db}"`,
    advice: `To begin without data, move all of "${member}" aside. To go on with its data, create the missing directory`,
  };
}

function isSnapshot(disk: Disk, path: string): boolean {
  if (!isFile(disk, path)) return false;
  using opened = new DisposableStack();
  return isBolt(opened.adopt(disk.open(path, "read"), (file) => file.close()));
}

const onlyNote: Objection = {
  problem:
    'it has only the note "member" of kvraft 0.7.0, and no data. That version keeps the data beside the note, so a ' +
    'copy of "member" is an empty backup',
  advice: "Restore a snapshot, or a copy of the whole directory. To begin without data, remove the note",
};

function remainsOf(disk: Disk, { member, db }: MemberLayout): Objection | undefined {
  const file = firstFileIn(disk, member);
  if (file === undefined) return undefined;
  return {
    problem: `it has the file "${file}", but the data, "${db}", is missing`,
    advice: `Put a complete copy of "member" there. To begin without data, move all of "${member}" aside`,
  };
}

function strayWalOf(disk: Disk, walDir: string | undefined): Objection | undefined {
  if (walDir === undefined || walFileIn(disk, walDir) === undefined) return undefined;
  return {
    problem: `it is empty, but "${walDir}" holds a WAL`,
    advice: "Correct the paths, or move that WAL away",
  };
}

function walFileIn(disk: Disk, directory: string): string | undefined {
  const name = disk.list(directory).find((each) => each.endsWith(".wal"));
  return name && `${directory}/${name}`;
}

/**
 * Returns the first file below `directory`. Skips `lost+found`, because `member` and `wal` may be newly mounted file
 * systems.
 */
function firstFileIn(disk: Disk, directory: string): string | undefined {
  for (const name of namesIn(disk, directory)) {
    if (name === names.lostAndFound) continue;
    const path = `${directory}/${name}`;
    const found = isDirectory(disk, path) ? firstFileIn(disk, path) : path;
    if (found !== undefined) return found;
  }
  return undefined;
}

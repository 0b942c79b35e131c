/** Judges a data directory. What a person has done to `member` must have the effect that it has in etcd, or be refused. */
import type { ServerConfig } from "../config/config.ts";
import type { Disk } from "../env/disk/disk.ts";
import { refuseEtcdFolder } from "../env/disk/etcd-folder.ts";
import { namesIn } from "../env/disk/names-in.ts";
import { isFile, isFolder } from "../env/disk/path-kind.ts";
import { isBolt } from "../etcd/snapshot/bolt-file.ts";
import { KvraftError } from "../lib/error.ts";
import { isStarted, readIdentity } from "../replica/folder/identity.ts";
import { newNodeName } from "./forced-swap.ts";
import { isImportUnfinished, memberLayoutOf } from "./layout.ts";

/** `member` is kvraft's data in etcd's layout, and `etcd` is data of etcd. A crash has interrupted the last two. */
export type DirectoryContent = "nothing" | "flat" | "member" | "etcd" | "move" | "import";

export const restoreAgain =
  'Move the directory away, and run "etcdutl snapshot restore FILE --data-dir DIR" with the flags of this member';

/** Throws FORMAT if no server may start on the directory. Changes nothing. */
export function judgeDirectory(disk: Disk, config: ServerConfig): DirectoryContent {
  const { dataDir } = config;
  const layout = memberLayoutOf(dataDir);
  const { member, db, moveMark } = layout;
  if (isImportUnfinished(disk, layout)) return "import";
  const isFlat = hasFlatState(disk, dataDir);
  if (disk.exists(moveMark) && !isFile(disk, db) && !(isFlat && disk.exists(db))) return "move";
  const usesMember = config.etcd?.importDataDir === true || isFolder(disk, db);
  if (isFlat && !(usesMember && isFolder(disk, member))) return "flat";
  if (disk.exists(moveMark) || (isFlat && !(isFile(disk, db) && isOfEarlierImport(disk, dataDir))))
    throw directoryRefusal(
      config,
      'it holds data of kvraft beside the folder "member"',
      "To go on with that data, move the folder away. To use the folder, move all else away",
    );
  if (isFolder(disk, db)) {
    checkMember(disk, config);
    return "member";
  }
  if (usesMember && disk.exists(db)) return "etcd";
  checkEmpty(disk, config);
  return "nothing";
}

export function directoryRefusal({ dataDir }: ServerConfig, why: string, wayOut: string): KvraftError {
  return new KvraftError("FORMAT", `Cannot use "${dataDir}": ${why}. ${wayOut}`);
}

function hasFlatState(disk: Disk, dataDir: string): boolean {
  return (
    ["identity", "rejoin", newNodeName].some((name) => disk.exists(`${dataDir}/${name}`)) ||
    ["store", "log"].some(
      (name) => isFolder(disk, `${dataDir}/${name}`) && disk.list(`${dataDir}/${name}`).some(isData),
    )
  );
}

function isData(name: string): boolean {
  return /^(\d+-\d+\.log|\d+\.run|MANIFEST)$/.test(name);
}

/** 0.7.0 imports beside `member`, and may have been interrupted. */
function isOfEarlierImport(disk: Disk, dataDir: string): boolean {
  const identity = readIdentity(disk, dataDir);
  return identity !== undefined && !isStarted(identity) && identity.origin?.founders !== undefined;
}

function checkMember(disk: Disk, config: ServerConfig): void {
  const { member, db, wal } = memberLayoutOf(config.dataDir);
  // Closing a descriptor of LOCK would end the lock of another server in this process.
  const snapshot = disk.list(db).find((name) => name !== "LOCK" && isSnapshot(disk, `${db}/${name}`));
  const foreign = snapshot === undefined ? walFileIn(disk, wal) : `${db}/${snapshot}`;
  if (foreign !== undefined)
    throw directoryRefusal(
      config,
      `"${foreign}" is a file of etcd among the data of kvraft, and copying it there has restored nothing`,
      `${restoreAgain}. To go on with the present data instead, remove that file`,
    );
  if (!isFolder(disk, wal) && disk.exists(`${db}/identity`))
    throw directoryRefusal(
      config,
      `"${wal}" is missing, but the data and the log of the member are still in "${db}"`,
      `To wipe the member, remove all of "${member}". To go on with its data, create the missing folder`,
    );
}

function isSnapshot(disk: Disk, path: string): boolean {
  if (!isFile(disk, path)) return false;
  using opened = new DisposableStack();
  return isBolt(opened.adopt(disk.open(path, "read"), (file) => file.close()));
}

function checkEmpty(disk: Disk, config: ServerConfig): void {
  const { dataDir, etcd } = config;
  const { member, db } = memberLayoutOf(dataDir);
  if (isFile(disk, member))
    throw directoryRefusal(
      config,
      'it has only the note "member" of kvraft 0.7.0, and no data. That version keeps the data beside the note, so a ' +
        'copy of "member" is an empty backup',
      "Restore a snapshot, or a copy of the whole directory. To begin without data, remove the note",
    );
  if (etcd?.importDataDir !== true || !disk.exists(member)) refuseEtcdFolder(disk, dataDir, "use");
  if (etcd?.importDataDir !== true) return;
  const file = firstFileIn(disk, member);
  if (file !== undefined)
    throw directoryRefusal(
      config,
      `it has the file "${file}", but the data, "${db}", is missing`,
      `Put a whole copy of "member" there. To begin without data, remove all of "${member}"`,
    );
  if (etcd.walDir !== undefined && walFileIn(disk, etcd.walDir) !== undefined)
    throw directoryRefusal(
      config,
      `it is empty, but "${etcd.walDir}" holds a WAL`,
      "Correct the paths, or move that WAL away",
    );
}

function walFileIn(disk: Disk, folder: string): string | undefined {
  const name = disk.list(folder).find((each) => each.endsWith(".wal"));
  return name && `${folder}/${name}`;
}

/** `member` and `wal` may be fresh mounts. */
function firstFileIn(disk: Disk, folder: string): string | undefined {
  for (const name of namesIn(folder).filter((each) => each !== "lost+found")) {
    const path = `${folder}/${name}`;
    const found = isFolder(disk, path) ? firstFileIn(disk, path) : path;
    if (found !== undefined) return found;
  }
  return undefined;
}

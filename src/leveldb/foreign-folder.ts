/** Recognizes folders that belong to another database or to a server. Only reads file names, so it needs no lock. */
import type { Disk } from "../env/disk/disk.ts";
import { advice } from "../lib/advice.ts";
import { KvraftError } from "../lib/error.ts";
import { manifestName } from "./folder-names.ts";

/**
 * Matches the file names of Google's LevelDB. One such file is enough for kvraft to refuse a folder, because a damaged
 * Google LevelDB database may have lost its other files.
 */
const googleName = /^(CURRENT|MANIFEST-\d{6,}|\d{6,}\.(ldb|sst))$/;

/**
 * Throws FORMAT if the folder contains a database of Google's LevelDB, or of a relative such as RocksDB. `action` names
 * the refused operation in the error message, for example "open".
 */
export function refuseForeignFolder(disk: Disk, folder: string, action: string): void {
  const name = disk.list(folder).find((each) => googleName.test(each));
  if (name === undefined) return;
  throw new KvraftError(
    "FORMAT",
    `Cannot ${action} "${folder}": the file "${name}" belongs to a database of Google's LevelDB or of RocksDB, and ` +
      "kvraft has another format; nothing was changed; choose another folder, and copy the keys with classic-level",
  );
}

/**
 * Throws IDENTITY if `folder` is a server's data folder or a direct subfolder of one. Such a folder is refused because a
 * server's state may change only through its Raft log. `action` names the refused operation in the error message, for
 * example "repair".
 */
export function refuseServerFolder(disk: Disk, folder: string, action: string): void {
  const isDataFolder = (path: string) =>
    disk.exists(`${path}/identity`) &&
    (disk.exists(`${path}/boots`) || disk.exists(`${path}/store/${manifestName}`)) &&
    disk.list(path).includes("identity");
  // A server's store is a subfolder of its data folder, so check the parent folder too. Appending "/.." finds the real
  // parent even if `folder` is a symlink.
  if (!isDataFolder(folder) && !isDataFolder(`${folder}/..`)) return;
  throw new KvraftError(
    "IDENTITY",
    `Cannot ${action} "${folder}": the folder belongs to a kvraft server, whose data must stay equal to that of the ` +
      `other members; nothing was changed; work on a copy of the store, or ${advice.replaceNode.kvraft}`,
  );
}

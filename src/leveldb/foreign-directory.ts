/** Recognizes directories that belong to another database or to a server. Only reads file names, so it needs no lock. */
import type { Disk } from "../env/disk/disk.ts";
import { advice } from "../lib/advice.ts";
import { KvraftError } from "../lib/error.ts";
import { manifestName } from "./directory-names.ts";

/**
 * Matches the file names of Google's LevelDB. One such file is enough for kvraft to refuse a directory, because a corrupt
 * Google LevelDB database may have lost its other files.
 */
const googleName = /^(CURRENT|MANIFEST-\d{6,}|\d{6,}\.(ldb|sst))$/;

/**
 * Throws FORMAT if the directory contains a database of Google's LevelDB, or of a relative such as RocksDB. `action` names
 * the refused operation in the error message, for example "open".
 */
export function refuseForeignDirectory(disk: Disk, directory: string, action: string): void {
  const name = disk.list(directory).find((each) => googleName.test(each));
  if (name === undefined) return;
  throw new KvraftError(
    "FORMAT",
    `Cannot ${action} "${directory}": the file "${name}" belongs to a database of Google's LevelDB or of RocksDB, and ` +
      "kvraft has another format; nothing was changed; choose another directory, and copy the keys with classic-level",
  );
}

/**
 * Throws IDENTITY if `directory` is a server's data directory or a direct subdirectory of one. Such a directory is refused
 * because a server's state may change only through its Raft log. `action` names the refused operation in the error message,
 * for example "repair".
 */
export function refuseServerDirectory(disk: Disk, directory: string, action: string): void {
  const isDataDirectory = (path: string) =>
    disk.exists(`${path}/identity`) &&
    (disk.exists(`${path}/boots`) || disk.exists(`${path}/store/${manifestName}`)) &&
    disk.list(path).includes("identity");
  // A server's store is a subdirectory of its data directory, so check the parent directory too. Appending "/.." finds the
  // real parent even if `directory` is a symlink.
  if (!isDataDirectory(directory) && !isDataDirectory(`${directory}/..`)) return;
  throw new KvraftError(
    "IDENTITY",
    `Cannot ${action} "${directory}": the directory belongs to a kvraft server, whose data must stay equal to that of the ` +
      `other members; nothing was changed; work on a copy of the store, or ${advice.replaceNode.kvraft}`,
  );
}

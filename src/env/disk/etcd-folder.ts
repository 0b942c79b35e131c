import { KvraftError } from "../../lib/error.ts";
import type { Disk } from "./disk.ts";

/** etcd needs a folder of this name, so a file of this name keeps it out. */
export const guardName = "member";
/** What etcd keeps in its data directory, and in the folder `member` of that. */
const paths = ["member/snap", "member/wal", "snap/db"];
/** The files in its folders `snap` and `wal`. `--wal-dir` can put the second one anywhere. */
const fileName = /^[\da-f]{16}-[\da-f]{16}\.(wal|snap)$/;

/**
 * Throws FORMAT if the folder holds data of etcd. Call it before anything is written there. A folder with the file
 * `ownName` passes: kvraft has data of its own beside that of etcd, which must still open.
 */
export function refuseEtcdFolder(disk: Disk, folder: string, action: string, ownName = "identity"): void {
  // A path that ends with a dot exists only for a folder.
  if (!disk.exists(`${folder}/.`) || disk.exists(`${folder}/${ownName}`)) return;
  const found =
    paths.find((path) => disk.exists(`${folder}/${path}`)) ??
    disk
      .list(folder)
      .find((name) => fileName.test(name) || (name === "db" && /member\/snap\/*$/.test(folder)));
  if (found === undefined) return;
  throw new KvraftError(
    "FORMAT",
    `Cannot ${action} "${folder}": it holds data of etcd (${found}), and kvraft has another format; nothing was changed. ` +
      "To bring the data over, stop the programs that write, and while etcd runs:\n" +
      "  etcdctl snapshot save etcd.db\n" +
      "Then give each server a new, empty dataDir, and run with its configuration:\n" +
      "  kvraft snapshot restore etcd.db kvraft.yml",
  );
}

import { KvraftError } from "../../lib/error.ts";
import type { Disk } from "./disk.ts";
import { isFolder } from "./path-kind.ts";

/** What etcd keeps in its data directory, and in the folder `member` of that. */
const paths = ["member/snap", "member/wal", "snap/db"];

/** Whether etcd gives such a name to a file in its folder `snap` or `wal`. `--wal-dir` can put the second one anywhere. */
export function isEtcdLogFile(name: string): boolean {
  return /^[\da-f]{16}-[\da-f]{16}\.(wal|snap)$/.test(name);
}

/**
 * Throws FORMAT if the folder holds data of etcd. Call it before anything is written there. A folder with the file
 * `ownName` passes: kvraft has data of its own beside that of etcd, which must still open.
 */
export function refuseEtcdFolder(disk: Disk, folder: string, action: string, ownName = "identity"): void {
  const found = disk.exists(`${folder}/${ownName}`) ? undefined : etcdContentOf(disk, folder);
  if (found !== undefined) throw new KvraftError("FORMAT", { action: `${action} "${folder}"`, ...found });
}

/** Says what the folder holds in etcd's layout, if anything. */
export function etcdContentOf(disk: Disk, folder: string): { problem: string; advice: string } | undefined {
  if (!isFolder(disk, folder)) return undefined;
  const own = ["member/snap/db", "snap/db"].find((path) => isFolder(disk, `${folder}/${path}`));
  if (own !== undefined)
    return {
      problem: `it holds the data of a server (${own})`,
      advice: 'choose another folder. The data directory of that server is the one that contains "member"',
    };
  const found =
    paths.find((path) => disk.exists(`${folder}/${path}`)) ??
    disk
      .list(folder)
      .find((name) => isEtcdLogFile(name) || (name === "db" && /member\/snap\/*$/.test(folder)));
  if (found === undefined) return undefined;
  return {
    problem: `it holds data of etcd (${found}), and kvraft has another format; nothing was changed`,
    advice:
      "To bring the data over, stop the programs that write, and while etcd runs:\n" +
      "  etcdctl snapshot save etcd.db\n" +
      "Then give each server a new, empty dataDir, and run with its configuration:\n" +
      "  kvraft snapshot restore etcd.db kvraft.yml",
  };
}

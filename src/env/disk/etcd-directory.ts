import { KvraftError } from "../../lib/error.ts";
import type { Disk } from "./disk.ts";
import { isDirectory } from "./path-kind.ts";

/** What etcd keeps in its data directory, and in the directory `member` of that. */
const paths = ["member/snap", "member/wal", "snap/db"];

/**
 * Whether etcd gives such a name to a file in its directory `snap` or `wal`. `--wal-dir` can put the second one anywhere.
 */
export function isEtcdLogFile(name: string): boolean {
  return /^[\da-f]{16}-[\da-f]{16}\.(wal|snap)$/.test(name);
}

/**
 * Throws FORMAT if the directory holds data of etcd. Call it before anything is written there. A directory with the file
 * `ownName` passes: kvraft has data of its own beside that of etcd, which must still open.
 */
export function refuseEtcdDirectory(
  disk: Disk,
  directory: string,
  action: string,
  ownName = "identity",
): void {
  const found = disk.exists(`${directory}/${ownName}`) ? undefined : etcdContentOf(disk, directory);
  if (found !== undefined) throw new KvraftError("FORMAT", { action: `${action} "${directory}"`, ...found });
}

/** Says what the directory holds in etcd's layout, if anything. */
export function etcdContentOf(
  disk: Disk,
  directory: string,
): { problem: string; advice: string } | undefined {
  if (!isDirectory(disk, directory)) return undefined;
  const own = ["member/snap/db", "snap/db"].find((path) => isDirectory(disk, `${directory}/${path}`));
  if (own !== undefined)
    return {
      problem: `it holds the data of a server (${own})`,
      advice: 'choose another directory. The data directory of that server is the one that contains "member"',
    };
  const found =
    paths.find((path) => disk.exists(`${directory}/${path}`)) ??
    disk
      .list(directory)
      .find((name) => isEtcdLogFile(name) || (name === "db" && /member\/snap\/*$/.test(directory)));
  if (found === undefined) return undefined;
  return {
    problem: `it holds data of etcd (${found}), and kvraft has another format; nothing was changed`,
    advice:
      "To bring the data over, stop the applications that write, and while etcd runs:\n" +
      "  etcdctl snapshot save etcd.db\n" +
      "Then give each server a new, empty dataDir, and run with its configuration:\n" +
      "  kvraft snapshot restore etcd.db kvraft.yml",
  };
}

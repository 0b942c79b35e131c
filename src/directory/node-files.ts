/** The files of a data folder that make up its node. Others, such as an audit log or a key, are not the node's. */

import type { Disk, DiskLock } from "../env/disk/disk.ts";
import { refuseEtcdFolder } from "../env/disk/etcd-folder.ts";
import { advice, joined } from "../lib/advice.ts";
import { KvraftError } from "../lib/error.ts";
import { createDataFolder } from "./layout.ts";

const parts = ["/store", "/log", ""];

export function isOfNode(name: string): boolean {
  return /^(identity|boots|admitted|condemned|condemned-boots|refusals)(\.new)?$/.test(name);
}

/** Creates the data folder if it is missing, and locks it. */
export function lockDataFolder(disk: Disk, folder: string): DiskLock {
  refuseEtcdFolder(disk, folder, "use");
  createDataFolder(disk, folder);
  return takeFolderLock(disk, folder);
}

export function takeFolderLock(disk: Disk, folder: string): DiskLock {
  const lock = disk.lock(`${folder}/LOCK`);
  if (lock !== undefined) return lock;
  throw new KvraftError("LOCKED", {
    action: `open "${folder}"`,
    problem: "the folder is locked by another process",
    advice: joined("stop it, or ", advice.otherFolder),
  });
}

/** Returns the path of `log` or `store`, if it keeps `moveNodeFiles` from working. */
export function immovablePartOf(disk: Disk, folder: string): string | undefined {
  const name = ["log", "store"].find((each) => disk.isMountOrLink?.(folder, each));
  return name && `${folder}/${name}`;
}

/** Moves the store, the log and the chosen small files, durably. After a crash, a second call moves the rest. */
export function moveNodeFiles(
  disk: Disk,
  from: string,
  to: string,
  isMoved: (name: string) => boolean = isOfNode,
): void {
  for (const part of parts) {
    const names = disk.list(from + part).filter((name) => part !== "" || isMoved(name));
    disk.createFolder(to + part, "private");
    for (const name of names) disk.rename(`${from}${part}/${name}`, `${to}${part}/${name}`);
    disk.syncFolder(to + part);
    if (disk.exists(from + part)) disk.syncFolder(from + part);
  }
}

/** Durably deletes all files of a folder that holds only a node's. */
export function deleteNodeFiles(disk: Disk, folder: string): void {
  for (const part of parts) {
    for (const name of disk.list(folder + part)) disk.remove(`${folder}${part}/${name}`);
    // Also when it is empty: a process that was killed here has left its removals unsynced.
    if (disk.exists(folder + part)) disk.syncFolder(folder + part);
  }
}

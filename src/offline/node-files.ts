/** Moves and deletes the files of a data directory that make up its node. */

import type { Disk } from "../env/disk/disk.ts";
import { isDirectory } from "../env/disk/path-kind.ts";
import { namesWithRole, roleOf } from "./layout.ts";

const parts = [...namesWithRole("part").map((name) => `/${name}`), ""];

/** Returns the path of `log` or `store`, if it keeps `moveNodeFiles` from working. */
export function immovablePartOf(disk: Disk, directory: string): string | undefined {
  const name = namesWithRole("part").find((each) => disk.isMountOrLink?.(directory, each));
  return name && `${directory}/${name}`;
}

/** Moves the store, the log and the chosen small files, durably. After a crash, a second call moves the rest. */
export function moveNodeFiles(
  disk: Disk,
  from: string,
  to: string,
  isMoved = (name: string): boolean => roleOf(name) === "node",
): void {
  for (const part of parts) {
    const names = disk.list(from + part).filter((name) => part !== "" || isMoved(name));
    disk.createFolder(to + part, "private");
    for (const name of names) disk.rename(`${from}${part}/${name}`, `${to}${part}/${name}`);
    disk.syncFolder(to + part);
    if (disk.exists(from + part)) disk.syncFolder(from + part);
  }
}

/** Durably deletes all files of a directory that holds only a node's. */
export function deleteNodeFiles(disk: Disk, directory: string): void {
  for (const part of parts) {
    for (const name of disk.list(directory + part)) disk.remove(`${directory}${part}/${name}`);
    // Sync even an empty directory: a process that was killed here may have left its removals unsynced.
    if (disk.exists(directory + part)) disk.syncFolder(directory + part);
  }
}

/**
 * Durably removes files, and directories that hold no file. It syncs also if they are gone: a killed process may not have.
 */
export function removeDurably(disk: Disk, directory: string, names: readonly string[]): void {
  for (const path of names.map((name) => `${directory}/${name}`))
    if (isDirectory(disk, path)) disk.removeFolder?.(path);
    else disk.remove(path);
  disk.syncFolder(directory);
}

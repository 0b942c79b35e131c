/**
 * What `forceNewCluster` keeps in a data directory:
 *
 * - `force-new`: a directory in which the new node is built. Without one of the next two marks, it counts for nothing.
 * - `force-leaving`: the new node is durable, and the files of the old one are being moved to `before-force-ID`.
 * - `force-arriving`: the files of the new node are being moved to their place.
 * - `force-spent`: the last start had the setting, so this one must not obey it.
 */
import type { Disk } from "../env/disk/disk.ts";
import { renameDurably } from "../env/disk/rename-durably.ts";
import { replaceFile } from "../env/disk/replace-file.ts";
import { assert } from "../lib/assert.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../lib/bytes.ts";
import { names } from "./layout.ts";
import { deleteNodeFiles, moveNodeFiles } from "./node-files.ts";

/** Puts the node in `force-new` in the place of the present one. Returns the directory that has the old files. */
export function swapNodes(disk: Disk, dataDir: string, newClusterId: string): string {
  assert(!isSwapping(disk, dataDir), "one swap ends before the next begins");
  assert(
    disk.exists(`${dataDir}/${names.forceNew}/${names.identity}`),
    "the new node is there before the old one leaves",
  );
  replaceFile(disk, dataDir, names.forceLeaving, toUtf8(newClusterId));
  settleSwap(disk, dataDir);
  return `${dataDir}/${names.beforeForce}${newClusterId}`;
}

/** Finishes a swap that has begun, or deletes a new node that has not got so far. */
export function settleSwap(disk: Disk, dataDir: string): void {
  const [built, leaving, arriving] = [
    `${dataDir}/${names.forceNew}`,
    `${dataDir}/${names.forceLeaving}`,
    `${dataDir}/${names.forceArriving}`,
  ];
  if (!disk.exists(built) && !isSwapping(disk, dataDir)) return;
  // A killed process may have left its last change of a mark unsynced.
  syncMarks(disk, dataDir);
  const newClusterId = disk.read(leaving);
  if (newClusterId !== undefined) {
    moveNodeFiles(disk, dataDir, `${dataDir}/${names.beforeForce}${fromUtf8(newClusterId)}`);
    renameDurably(disk, leaving, arriving);
  }
  if (disk.exists(arriving)) {
    moveNodeFiles(disk, built, dataDir);
    disk.remove(arriving);
    syncMarks(disk, dataDir);
  }
  deleteNodeFiles(disk, built);
  disk.removeFolder?.(built);
}

export function isForceSpent(disk: Disk, dataDir: string): boolean {
  return disk.exists(`${dataDir}/${names.forceSpent}`);
}

/** Durably records whether this start has the setting. */
export function setForceSpent(disk: Disk, dataDir: string, isSpent: boolean): void {
  if (isSpent === isForceSpent(disk, dataDir)) return;
  if (isSpent) return replaceFile(disk, dataDir, names.forceSpent, emptyBytes);
  disk.remove(`${dataDir}/${names.forceSpent}`);
  syncMarks(disk, dataDir);
}

export function isSwapping(disk: Disk, dataDir: string): boolean {
  return [names.forceLeaving, names.forceArriving].some((name) => disk.exists(`${dataDir}/${name}`));
}

function syncMarks(disk: Disk, dataDir: string): void {
  disk.syncFolder(dataDir);
}

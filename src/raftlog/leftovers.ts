import type { Disk } from "../env/disk/disk.ts";
import type { LogOwner } from "./log-options.ts";
import { chainOf, readSegments } from "./recovery.ts";
import { isUnfinishedName } from "./segment.ts";
import { belongsToSpare } from "./spare-segment.ts";

/**
 * Deletes a log's unfinished and superseded segment files. Reads only the segment headers, and works on a full disk. If a
 * header is invalid, throws CORRUPTION, FORMAT or IDENTITY before deleting anything.
 */
export function removeLogLeftovers(
  disk: Disk,
  folder: string,
  owner: LogOwner,
  report: (line: string) => void,
): void {
  const obsoletePaths: string[] = [];
  chainOf(readSegments(disk, folder, owner), obsoletePaths);
  removeFiles(disk, folder, obsoletePaths, report);
}

/** Deletes the `*.log.tmp` files in `folder`, and the superseded segment files listed in `obsoletePaths`. */
export function removeFiles(
  disk: Disk,
  folder: string,
  obsoletePaths: readonly string[],
  report: (line: string) => void,
): void {
  for (const name of disk.list(folder)) {
    if (!isUnfinishedName(name) || belongsToSpare(name)) continue;
    disk.remove(`${folder}/${name}`);
    report(
      `Removed "${folder}/${name}": a segment that was never finished, so nothing in it was acknowledged`,
    );
  }
  if (obsoletePaths.length === 0) return;
  // Sync the folder first. The files in `obsoletePaths` were superseded by a new segment, whose name may not be durable yet.
  // Without the sync, a power cut could lose both the old files and the new one.
  disk.syncFolder(folder);
  // The deletions need no sync: if a power cut brings the files back, the next startup deletes them again.
  for (const path of obsoletePaths) disk.remove(path);
}

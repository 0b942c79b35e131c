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
  directory: string,
  owner: LogOwner,
  report: (line: string) => void,
): void {
  const obsoletePaths: string[] = [];
  chainOf(readSegments(disk, directory, owner), obsoletePaths);
  removeFiles(disk, directory, obsoletePaths, report);
}

/** Deletes the `*.log.tmp` files in `directory`, and the superseded segment files listed in `obsoletePaths`. */
export function removeFiles(
  disk: Disk,
  directory: string,
  obsoletePaths: readonly string[],
  report: (line: string) => void,
): void {
  for (const name of disk.list(directory)) {
    if (!isUnfinishedName(name) || belongsToSpare(name)) continue;
    disk.remove(`${directory}/${name}`);
    report(
      `Removed "${directory}/${name}": a segment that was never finished, so nothing in it was acknowledged`,
    );
  }
  if (obsoletePaths.length === 0) return;
  // Sync the directory first. The files in `obsoletePaths` were superseded by a new segment, whose name may not be durable
  // yet. Without the sync, a power cut could lose both the old files and the new one.
  disk.syncFolder(directory);
  // The deletions need no sync: if a power cut brings the files back, the next startup deletes them again.
  for (const path of obsoletePaths) disk.remove(path);
}

import type { Disk } from "./disk.ts";

/** Syncs a directory beside the event loop, if the disk can. Never throws. `done` may run before this function returns. */
export function syncDirectoryBeside(disk: Disk, path: string, done: (error?: Error) => void): void {
  try {
    if (disk.beginSyncFolder !== undefined) return disk.beginSyncFolder(path, done);
    disk.syncFolder(path);
  } catch (error) {
    return done(error as Error);
  }
  done();
}

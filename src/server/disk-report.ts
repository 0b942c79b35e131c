import type { DiskStatus } from "../api/status.ts";
import type { Disk } from "../env/disk/disk.ts";
import { KvraftError } from "../lib/error.ts";
import { roleOf } from "../offline/layout.ts";
import type { Replica } from "../replica/replica.ts";

/** Returns the status of a member's disk space. Only when that is tight, it looks for directories that could be deleted. */
export function diskReportOf({ env, config, space, clusterSpace }: Replica): DiskStatus {
  const oldDirectories = space.isTight ? oldDirectoriesIn(env.disk, config.dataDir) : [];
  return { ...clusterSpace.status, ...(oldDirectories.length > 0 && { oldDirectories }) };
}

export function oldDirectoriesIn(disk: Disk, dataDir: string): string[] {
  try {
    return disk
      .listFolders(dataDir)
      .filter((name) => roleOf(name) === "old node" && disk.list(`${dataDir}/${name}/store`).length > 0);
  } catch (error) {
    // Ignore disk errors, because the status must be available even when no file descriptor is free.
    if (error instanceof KvraftError) return [];
    throw error;
  }
}

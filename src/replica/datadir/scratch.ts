/**
 * The directory for the files of a data directory that hold no data. Its name comes from its first use, and it stays because
 * 0.9.0 knows it: that release empties the directory at each start, and its restore refuses any name that it does not know.
 */
import { type Disk, type DiskFile, spoolPrefix } from "../../env/disk/disk.ts";
import { KvraftError } from "../../lib/error.ts";

export const scratchName = "standby-seed";

/**
 * The scratch files that survive a restart, as paths below the data directory. Any other scratch file is left over from a
 * standby's first copy of its source.
 */
export const keptScratchPaths = {
  startReserve: `${scratchName}/reserve-start`,
  runningReserve: `${scratchName}/reserve-running`,
  upgradeWait: `${scratchName}/upgrade-wait`,
  crashMarker: `${scratchName}/work`,
  purged: `${scratchName}/purged`,
} as const;

/** Creates an empty file in the scratch directory, in place of an earlier one. */
export function createScratchFile(disk: Disk, path: string): DiskFile {
  const directory = path.slice(0, path.lastIndexOf("/"));
  if (!disk.exists(directory)) disk.createFolder(directory, "private");
  disk.remove(path);
  return disk.open(path, "create");
}

/** Returns the paths that hold data for a while: those of a standby's first copy, and the spools of backups. */
export function temporaryPathsIn(disk: Disk, dataDir: string): string[] {
  const kept: readonly string[] = Object.values(keptScratchPaths);
  return [
    ...disk.list(`${dataDir}/${scratchName}`).map((name) => `${scratchName}/${name}`),
    ...disk.listFolders(dataDir).filter((name) => name.startsWith(spoolPrefix)),
  ]
    .filter((path) => !kept.includes(path))
    .map((path) => `${dataDir}/${path}`);
}

/** Removes the scratch directory, except for the files in `kept`. */
export function clearScratch(disk: Disk, dataDir: string, kept: readonly string[] = []): void {
  const directory = `${dataDir}/${scratchName}`;
  for (const name of disk.list(directory))
    if (!kept.includes(`${scratchName}/${name}`)) disk.remove(`${directory}/${name}`);
  if (disk.exists(directory)) disk.removeFolder?.(directory);
}

export function ignoringDiskErrors<Result>(run: () => Result): Result | undefined {
  try {
    return run();
  } catch (error) {
    if (error instanceof KvraftError) return undefined;
    throw error;
  }
}

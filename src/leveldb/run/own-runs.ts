/** Tells a store's table files from files of other programs whose names look the same, such as `20260101.run`. */
import type { Disk } from "../../env/disk/disk.ts";
import type { Tables } from "../../env/tables/tables.ts";
import { KvraftError } from "../../lib/error.ts";
import { isRunName, manifestPath, runName } from "../directory-names.ts";
import { filesOf, type Manifest, readManifest } from "../manifest.ts";

/** Between two MANIFESTs, a store creates far fewer files than this. */
const unlistedFilesMax = 1_000_000;

/** Returns the names of the table files that a crash has left over. */
export function orphansOf(disk: Disk, directory: string, manifest: Manifest): string[] {
  const listed = new Set(filesOf(manifest).map((file) => runName(file.number)));
  return namesInReach(disk, directory, manifest).filter((name) => !listed.has(name));
}

/** Returns the names of a store's table files. If MANIFEST is missing or corrupt, their content decides. */
export function ownRunNames(
  env: { readonly disk: Disk; readonly tables: Tables },
  directory: string,
): string[] {
  const { disk, tables } = env;
  try {
    if (disk.exists(manifestPath(directory)))
      return namesInReach(disk, directory, readManifest(disk, directory));
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
  }
  return disk.list(directory).filter((name) => isRunName(name) && holdsBlock(tables, `${directory}/${name}`));
}

/** Whether the directory has a table file with a block of a store. Does not read MANIFEST. */
export function holdsRun(env: { readonly disk: Disk; readonly tables: Tables }, directory: string): boolean {
  return env.disk
    .list(directory)
    .some((name) => isRunName(name) && holdsBlock(env.tables, `${directory}/${name}`));
}

function namesInReach(disk: Disk, directory: string, { nextNumber }: Manifest): string[] {
  const limit = nextNumber + unlistedFilesMax;
  return disk.list(directory).filter((name) => isRunName(name) && Number.parseInt(name, 10) < limit);
}

function holdsBlock(tables: Tables, path: string): boolean {
  for (const _ of tables.salvage(path)) return true;
  return false;
}

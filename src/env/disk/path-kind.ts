import type { Disk } from "./disk.ts";

export function isDirectory(disk: Pick<Disk, "exists">, path: string): boolean {
  // A path that ends with a dot exists only for a directory.
  return disk.exists(`${path}/.`);
}

export function isFile(disk: Pick<Disk, "exists">, path: string): boolean {
  return disk.exists(path) && !isDirectory(disk, path);
}

/** Returns the names of files and directories, also of links that lead nowhere. */
export function namesIn(disk: Disk, directory: string): string[] {
  return [...disk.list(directory), ...disk.listFolders(directory)];
}

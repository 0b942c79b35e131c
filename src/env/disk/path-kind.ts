import type { Disk } from "./disk.ts";

export function isFolder(disk: Pick<Disk, "exists">, path: string): boolean {
  // A path that ends with a dot exists only for a folder.
  return disk.exists(`${path}/.`);
}

export function isFile(disk: Pick<Disk, "exists">, path: string): boolean {
  return disk.exists(path) && !isFolder(disk, path);
}

/** Returns the names of files and folders, also of links that lead nowhere. */
export function namesIn(disk: Disk, folder: string): string[] {
  return [...disk.list(folder), ...disk.listFolders(folder)];
}

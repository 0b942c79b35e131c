import type { Disk } from "./disk.ts";

export function isFolder(disk: Disk, path: string): boolean {
  // A path that ends with a dot exists only for a folder.
  return disk.exists(`${path}/.`);
}

export function isFile(disk: Disk, path: string): boolean {
  return disk.exists(path) && !isFolder(disk, path);
}

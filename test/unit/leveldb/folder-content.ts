import type { Disk } from "../../../src/env/disk/disk.ts";

/** Returns a hash of each file in a folder, by its name. */
export function contentOf(disk: Disk, folder: string): Record<string, string> {
  return Object.fromEntries(
    disk.list(folder).map((name) => [name, String(Bun.hash(disk.read(`${folder}/${name}`)!))]),
  );
}

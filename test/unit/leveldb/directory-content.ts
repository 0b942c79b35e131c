import type { Disk } from "../../../src/env/disk/disk.ts";

/** Returns a hash of each file in a directory, by its name. */
export function contentOf(disk: Disk, directory: string): Record<string, string> {
  return Object.fromEntries(
    disk.list(directory).map((name) => [name, String(Bun.hash(disk.read(`${directory}/${name}`)!))]),
  );
}

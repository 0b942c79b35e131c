/** Small disks that a test can fill. */
import { atEnd, temporaryDirectory } from "./processes.ts";

function run(...command: string[]): boolean {
  try {
    return Bun.spawnSync(command).exitCode === 0;
  } catch {
    return false;
  }
}

/** Mounts a file system of this size. Returns undefined when this user may not mount one. */
export function mountTmpfs(size: string): string | undefined {
  const directory = temporaryDirectory();
  if (!run("mount", "-t", "tmpfs", "-o", `size=${size}`, "tmpfs", directory)) return undefined;
  atEnd(() => run("umount", "-l", directory));
  return directory;
}

/** Returns whether the file system has got the new size. */
export function resizeTmpfs(directory: string, size: string): boolean {
  return run("mount", "-o", `remount,size=${size}`, directory);
}

export const canMount = (() => {
  const directory = mountTmpfs("1m");
  if (directory !== undefined) run("umount", directory);
  return directory !== undefined;
})();
if (!canMount) process.stdout.write("Skipped: a full disk; mounting a tmpfs takes root\n");

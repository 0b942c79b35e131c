/** Small disks that a test can fill. */
import { atEnd, temporaryFolder } from "./processes.ts";

function run(...command: string[]): boolean {
  try {
    return Bun.spawnSync(command).exitCode === 0;
  } catch {
    return false;
  }
}

/** Mounts a file system of this size. Returns undefined when this user may not mount one. */
export function mountTmpfs(size: string): string | undefined {
  const folder = temporaryFolder();
  if (!run("mount", "-t", "tmpfs", "-o", `size=${size}`, "tmpfs", folder)) return undefined;
  atEnd(() => run("umount", "-l", folder));
  return folder;
}

/** Returns whether the file system has got the new size. */
export function resizeTmpfs(folder: string, size: string): boolean {
  return run("mount", "-o", `remount,size=${size}`, folder);
}

export const canMount = (() => {
  const folder = mountTmpfs("1m");
  if (folder !== undefined) run("umount", folder);
  return folder !== undefined;
})();
if (!canMount) process.stdout.write("Skipped: a full disk; mounting a tmpfs takes root\n");

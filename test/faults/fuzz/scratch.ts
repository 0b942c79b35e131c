import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A folder in memory, where it exists. These tests do not need a real disk, and a sync is faster in memory. */
const memoryFolder = "/dev/shm";
let made: string | undefined;

/** Returns the folder of this process for real files. The first call makes it, and `removeScratch` removes it. */
export function scratchFolder(): string {
  made ??= mkdtempSync(join(existsSync(memoryFolder) ? memoryFolder : tmpdir(), "kvraft-fuzz-"));
  return made;
}

/** Removes the folder and its content. */
export function removeScratch(): void {
  if (made !== undefined) rmSync(made, { recursive: true, force: true });
  made = undefined;
}

import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A directory in memory, where it exists. These tests do not need a real disk, and a sync is faster in memory. */
const memoryDirectory = "/dev/shm";
let made: string | undefined;

/** Returns the directory of this process for real files. The first call makes it, and `removeScratch` removes it. */
export function scratchDirectory(): string {
  made ??= mkdtempSync(join(existsSync(memoryDirectory) ? memoryDirectory : tmpdir(), "kvraft-fuzz-"));
  return made;
}

/** Removes the directory and its content. */
export function removeScratch(): void {
  if (made !== undefined) rmSync(made, { recursive: true, force: true });
  made = undefined;
}

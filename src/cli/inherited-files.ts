/** The descriptors beyond stderr that kvraft was started with, such as those of `<(...)` or `3< file`. */
import { readdirSync, readlinkSync } from "node:fs";

let inherited: readonly number[] = [];

/**
 * Call this before the process opens a file or a socket of its own. Bun sets close-on-exec on all descriptors when it
 * starts, so nothing tells the inherited ones from the others later.
 */
export function noteInheritedFiles(): void {
  inherited = openDescriptors().filter((descriptor) => descriptor > 2);
}

/** Returns the entries of `Bun.spawn`'s `stdio` after stderr, which give each inherited file its old number. */
export function inheritedStdio(): (number | "ignore")[] {
  return Array.from({ length: Math.max(2, ...inherited) - 2 }, (_, at) =>
    inherited.includes(at + 3) ? at + 3 : "ignore",
  );
}

/** Returns the open descriptors, except those of the runtime's event loop. Returns none without /proc. */
export function openDescriptors(): number[] {
  try {
    return readdirSync("/proc/self/fd").filter(mayBeInherited).map(Number);
  } catch {
    return [];
  }
}

function mayBeInherited(descriptor: string): boolean {
  try {
    return !readlinkSync(`/proc/self/fd/${descriptor}`).startsWith("anon_inode:");
  } catch {
    // The descriptor is closed already: it was the one used to list /proc/self/fd.
    return false;
  }
}

import { readFileSync } from "node:fs";

/**
 * Returns how many file descriptors this process may open, or undefined when the system does not say. Bun 1.4.5 on
 * Linux raises the soft limit to the hard limit when it starts, so the result there is the hard limit.
 */
export function descriptorLimit(): number | undefined {
  try {
    return softLimit();
  } catch {
    // Without /proc, fall back to `ulimit` in a child shell, which inherits the limits of this process.
  }
  try {
    const { stdout } = Bun.spawnSync(["/bin/sh", "-c", "ulimit -n"]);
    const text = stdout.toString().trim();
    return /^\d+$/.test(text) ? Number(text) : undefined;
  } catch {
    return undefined;
  }
}

/** Reads the present limit from /proc. Throws if that is not possible. */
export function softLimit(): number {
  const [, soft] = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8")) ?? [];
  if (soft === undefined) throw new Error("/proc/self/limits has no limit of open files");
  return Number(soft);
}

import { readFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";

/**
 * Raises the `nice` value of this thread on Linux, and of this process elsewhere. Does nothing under a seccomp filter,
 * which a process cannot read: systemd's `SystemCallFilter=~@resources` kills the caller of setpriority(2).
 */
export function lowerPriority(nice: number): void {
  try {
    if (process.platform === "linux" && /^Seccomp:\s*2/m.test(readFileSync("/proc/self/status", "latin1")))
      return;
    setPriority(Math.max(getPriority(), nice));
  } catch {
    // Ignore the error: the work then runs at normal priority.
  }
}

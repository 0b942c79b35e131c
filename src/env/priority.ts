import { readFileSync, writeFileSync } from "node:fs";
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

/** Makes this process the first that Linux kills when its container or machine is out of memory. It needs no privilege. */
export function raiseOomScore(): void {
  try {
    if (process.platform === "linux") writeFileSync("/proc/self/oom_score_adj", "1000");
  } catch {
    // Ignore the error: the kernel then chooses the largest process.
  }
}

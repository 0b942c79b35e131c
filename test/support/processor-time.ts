import { readFileSync } from "node:fs";

/** The processor time that this process has used, in ms. Unlike the clock, it stands still while other programs run. */
export function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** A clock that stands still while the process `pid` waits for a processor, as it can for minutes on a busy machine. */
export function unstarvedMs(pid: number): number {
  try {
    const waitedNs = Number(readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")[1]);
    return performance.now() - waitedNs / 1e6;
  } catch {
    return performance.now();
  }
}

/** CPU time. It shows the cost of work also on a busy machine. */
import { readFileSync } from "node:fs";

export interface ProcessorTime {
  /** CPU time of all threads. */
  readonly allMs: number;
  /**
   * CPU time of the main thread, and the time that it has waited for a core. 0 when /proc does not tell them.
   */
  readonly mainMs: number;
  readonly mainWaitedMs: number;
}

export function processorTime(): ProcessorTime {
  const { user, system } = process.cpuUsage();
  const [mainNs, waitedNs] = schedule();
  return { allMs: (user + system) / 1000, mainMs: mainNs / 1e6, mainWaitedMs: waitedNs / 1e6 };
}

export function processorTimeSince(before: ProcessorTime): ProcessorTime {
  const now = processorTime();
  return {
    allMs: now.allMs - before.allMs,
    mainMs: now.mainMs - before.mainMs,
    mainWaitedMs: now.mainWaitedMs - before.mainWaitedMs,
  };
}

function schedule(): [number, number] {
  try {
    const [runNs, waitedNs] = readFileSync(`/proc/self/task/${process.pid}/schedstat`, "utf8").split(" ");
    return [Number(runNs), Number(waitedNs)];
  } catch {
    return [0, 0];
  }
}

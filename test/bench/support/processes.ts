import { readdirSync, readFileSync } from "node:fs";

/** Returns the CPU time that a process has used, in ms. 0 when /proc does not tell it. */
export function cpuMsOf(pid: number): number {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ");
    return (Number(fields[11]) + Number(fields[12])) * 10;
  } catch {
    return 0;
  }
}

export function totalCpuMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0);
}

/** Returns the memory of these processes in MB. A page that several processes share counts once (PSS). */
export function totalMegabytes(pids: readonly number[]): number {
  const kibibytesOf = (pid: number) =>
    /^Pss:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))![1];
  return pids.reduce((sum, pid) => sum + (Number(kibibytesOf(pid)) * 1024) / 1e6, 0);
}

/** Returns how many bytes these processes have read from the disk. Reads from the kernel's page cache do not count. */
export function totalDiskReadBytes(pids: readonly number[]): number {
  return totalIo(pids, /^read_bytes: (\d+)/m);
}

/** Returns how many bytes of the page cache these processes have made dirty. iotop shows this count. */
export function totalDirtiedBytes(pids: readonly number[]): number {
  return totalIo(pids, /^write_bytes: (\d+)/m);
}

function totalIo(pids: readonly number[], field: RegExp): number {
  return pids.reduce((sum, pid) => sum + Number(field.exec(readFileSync(`/proc/${pid}/io`, "utf8"))![1]), 0);
}

/** Of the whole machine. A process's own count has a whole folio of the page cache for each small write. */
export function diskWrittenBytes(): number {
  return 1024 * Number(/^pgpgout (\d+)/m.exec(readFileSync("/proc/vmstat", "utf8"))![1]);
}

const quietShare = 0.1;

/** Waits until the processes together use less than a tenth of a core for `quietMs`, but at most `waitMsMax`. */
export async function awaitIdle(pids: readonly number[], quietMs: number, waitMsMax: number): Promise<void> {
  for (const untilMs = performance.now() + waitMsMax; performance.now() < untilMs;) {
    const cpuMs = totalCpuMs(pids);
    await Bun.sleep(quietMs);
    if (totalCpuMs(pids) - cpuMs <= quietShare * quietMs) return;
  }
}

/** The CPU time of each thread. That of a whole process has steps of 10 ms, which is too coarse here. */
function threadNanos(pids: readonly number[]): Map<string, number> {
  const nanos = new Map<string, number>();
  for (const pid of pids)
    for (const task of readdirSync(`/proc/${pid}/task`)) {
      try {
        nanos.set(task, Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8"), 10));
      } catch {
        // The thread has just ended.
      }
    }
  return nanos;
}

/** Returns the CPU time, in microseconds, that these processes use while `run` runs. */
export async function cpuUsDuring(pids: readonly number[], run: () => Promise<unknown>): Promise<number> {
  const before = threadNanos(pids);
  await run();
  return (
    [...threadNanos(pids)].reduce((sum, [task, nanos]) => sum + nanos - (before.get(task) ?? 0), 0) / 1000
  );
}

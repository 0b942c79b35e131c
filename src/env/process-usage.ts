import { readdirSync, readFileSync, statfsSync, statSync } from "node:fs";
import { availableParallelism, constants } from "node:os";
import { orUndefined } from "../lib/or-undefined.ts";
import { softLimit } from "./descriptor-limit.ts";
import { codeOf } from "./error-code.ts";
import { currentMemoryLimit } from "./memory-limit.ts";

/** The resource usage and limits of this process. A field is undefined if the operating system does not report it. */
export interface ProcessUsage {
  /** Processor time of all threads, in user and in system mode. */
  readonly processorMs: number;
  readonly processors: number;
  /** When the process began, in ms since 1970. */
  readonly startedMs: number;
  readonly residentBytes: number | undefined;
  /** The JavaScript heap of the main thread. */
  readonly heapBytes: number | undefined;
  /** The memory of the machine, or the limit of the container if that is lower. */
  readonly memoryBytesMax: number;
  readonly descriptors: number | undefined;
}

/** Measures the resource usage of this process. Never throws, even if the process has run out of file descriptors. */
export function processUsage(): ProcessUsage {
  const { user, system } = process.cpuUsage();
  const memory = orUndefined(() => process.memoryUsage());
  return {
    processorMs: (user + system) / 1000,
    processors: availableParallelism(),
    startedMs: Math.floor(performance.timeOrigin),
    residentBytes: memory?.rss,
    heapBytes: memory?.heapUsed,
    memoryBytesMax: currentMemoryLimit(),
    descriptors: orUndefined(openDescriptors),
  };
}

/**
 * Returns the resident memory of this process and its helper processes, without the pages of files, which the kernel can
 * reclaim. 0 if the system does not say.
 */
export function anonymousBytes(): number {
  return anonymousBytesOf("self") + helperBytes();
}

/** Returns the part of `anonymousBytes` that the children of the main thread hold. Any thread may call it. */
export function helperBytes(): number {
  const children = orUndefined(() => readFileSync(`/proc/self/task/${process.pid}/children`, "utf8")) ?? "";
  return (children.match(/\d+/g) ?? []).reduce((sum, id) => sum + anonymousBytesOf(id), 0);
}

function anonymousBytesOf(processId: string): number {
  const status = orUndefined(() => readFileSync(`/proc/${processId}/status`, "utf8")) ?? "";
  return 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(status)?.[1] ?? 0);
}

/** Returns how many more file descriptors this process may open now. Undefined if the system does not say. */
export function freeDescriptors(): number | undefined {
  try {
    return softLimit() - openDescriptors();
  } catch (error) {
    return ["EMFILE", "ENFILE"].includes(codeOf(error) ?? "") ? 0 : undefined;
  }
}

function openDescriptors(): number {
  // Since Linux 6.2, the size of this directory is the number of open descriptors. If it is 0, list the directory (slower).
  return statSync("/proc/self/fd").size || readdirSync("/proc/self/fd").length;
}

/**
 * Returns the free bytes of the file system that holds `directory`. Undefined if it reports no size, as ramfs and many FUSE
 * mounts do. The call may block while that file system hangs.
 */
export function freeDiskBytes(directory: string): number | undefined {
  const system = orUndefined(() => statfsSync(directory));
  return system?.blocks ? freeBytesOf(system) : undefined;
}

/** statfs(2) counts blocks in units of `frsize`. `bsize` is only the best size of a transfer: 1 MiB on virtiofs. */
export function freeBytesOf(system: { bavail: number; bsize: number; frsize?: number }): number {
  return system.bavail * (system.frsize || system.bsize);
}

/** Whether this process ignores a signal, as it does SIGHUP under `nohup`. Undefined if the system does not tell. */
export function ignoresSignal(signal: NodeJS.Signals): boolean | undefined {
  try {
    const [, mask] = /^SigIgn:\s*(\w+)$/m.exec(readFileSync("/proc/self/status", "utf8"))!;
    return ((BigInt(`0x${mask}`) >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n;
  } catch {
    return undefined;
  }
}

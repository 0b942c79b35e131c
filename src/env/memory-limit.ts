import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join, relative } from "node:path";
import { codeOf } from "./error-code.ts";

const readEveryMs = 1_000;

let firstBytes: number | undefined;
let known: { readonly read: () => number; bytes: number; atMs: number } | undefined;

/** Returns `currentMemoryLimit` as it was at the first call. Settings take their defaults from it. */
export function memoryLimit(): number {
  firstBytes ??= currentMemoryLimit();
  return firstBytes;
}

/** Returns the size of a buffer that has `bytesMax` with a limit of 2 GiB or more, and shrinks with a lower limit. */
export function memoryShare(bytesMax: number): number {
  return Math.floor(bytesMax * Math.min(1, currentMemoryLimit() / 2 ** 31));
}

/** Returns the bytes of memory that this process may use: those of the machine, or fewer in a cgroup. */
export function currentMemoryLimit(): number {
  const nowMs = performance.now();
  known ??= { read: cgroupLimitReader("/proc/self"), bytes: totalmem(), atMs: -Infinity };
  if (nowMs - known.atMs < readEveryMs) return known.bytes;
  known.atMs = nowMs;
  try {
    known.bytes = Math.min(totalmem(), known.read());
  } catch (error) {
    // The process has no descriptor left, which must not look as if the limit were lifted.
    if (!hasNoDescriptor(error)) throw error;
  }
  return known.bytes;
}

/**
 * Returns a function that reads the lowest memory limit of a process's cgroup and of those above it, or Infinity. A slice of
 * systemd or a pod often has the limit, and the cgroup of the process has none. See cgroups(7).
 */
export function cgroupLimitReader(processDirectory: string): () => number {
  let directories: string[] | undefined;
  let isV1 = false;
  const find = (): string[] => {
    const groups = textOf(processDirectory, "cgroup");
    const pathInV1 = /^\d+:[^:]*\bmemory\b[^:]*:(.*)/m.exec(groups)?.[1];
    const path = pathInV1 ?? /^0::(.*)/m.exec(groups)?.[1];
    if (path === undefined) return [];
    isV1 = pathInV1 !== undefined;
    const kind = isV1 ? / - cgroup .*\bmemory\b/ : / - cgroup2 /;
    return textOf(processDirectory, "mountinfo")
      .split("\n")
      .flatMap((mount) => (kind.test(mount) ? directoriesDownTo(path, mount) : []));
  };
  return () => {
    directories ??= find();
    const limits = directories.flatMap((directory) =>
      isV1
        ? [/^hierarchical_memory_limit (\d+)/m.exec(textOf(directory, "memory.stat"))?.[1]]
        : // Above memory.high, the kernel slows a process so much that it loses its elections.
          [textOf(directory, "memory.max"), textOf(directory, "memory.high")],
    );
    return Math.min(...limits.map((text) => Number(text) || Infinity));
  };
}

/** `mount` is a line of mountinfo. In a container, it shows only a part of the tree of cgroups. */
function directoriesDownTo(path: string, mount: string): string[] {
  const [root = "", point = ""] = mount
    .split(" ")
    .slice(3, 5)
    .map((word) => word.replace(/\\(\d{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8))));
  const names = relative(root, path).split("/");
  return names[0] === ".." ? [] : [point, ...names.map((_, at) => join(point, ...names.slice(0, at + 1)))];
}

function textOf(directory: string, name: string): string {
  try {
    return readFileSync(join(directory, name), "utf8");
  } catch (error) {
    if (hasNoDescriptor(error)) throw error;
    return "";
  }
}

function hasNoDescriptor(error: unknown): boolean {
  return ["EMFILE", "ENFILE"].includes(codeOf(error) ?? "");
}

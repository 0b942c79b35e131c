import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join, relative } from "node:path";

let knownBytes: number | undefined;

/** Returns the bytes of memory that this process may use: those of the machine, or fewer in a cgroup. Reads them once. */
export function memoryLimit(): number {
  knownBytes ??= Math.min(totalmem(), cgroupLimit("/proc/self"));
  return knownBytes;
}

/**
 * Returns the lowest memory limit of a process's cgroup and of those above it, or Infinity. A slice of systemd or a pod
 * often has the limit, and the cgroup of the process has none. See cgroups(7).
 */
export function cgroupLimit(processFolder: string): number {
  const groups = textOf(processFolder, "cgroup");
  const pathInV1 = /^\d+:[^:]*\bmemory\b[^:]*:(.*)/m.exec(groups)?.[1];
  const path = pathInV1 ?? /^0::(.*)/m.exec(groups)?.[1];
  if (path === undefined) return Infinity;
  const kind = pathInV1 === undefined ? / - cgroup2 / : / - cgroup .*\bmemory\b/;
  const limits = textOf(processFolder, "mountinfo")
    .split("\n")
    .flatMap((mount) => (kind.test(mount) ? foldersDownTo(path, mount) : []))
    .flatMap((folder) =>
      pathInV1 === undefined
        ? // Above memory.high, the kernel slows a process so much that it loses its elections.
          [textOf(folder, "memory.max"), textOf(folder, "memory.high")]
        : [/^hierarchical_memory_limit (\d+)/m.exec(textOf(folder, "memory.stat"))?.[1]],
    );
  return Math.min(...limits.map((text) => Number(text) || Infinity));
}

/** `mount` is a line of mountinfo. In a container, it shows only a part of the tree of cgroups. */
function foldersDownTo(path: string, mount: string): string[] {
  const [root = "", point = ""] = mount
    .split(" ")
    .slice(3, 5)
    .map((word) => word.replace(/\\(\d{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8))));
  const names = relative(root, path).split("/");
  return names[0] === ".." ? [] : [point, ...names.map((_, at) => join(point, ...names.slice(0, at + 1)))];
}

function textOf(folder: string, name: string): string {
  try {
    return readFileSync(join(folder, name), "utf8");
  } catch {
    return "";
  }
}

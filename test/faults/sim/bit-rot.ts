import type { SimDisk } from "./sim-disk.ts";
import { dataDir } from "./sim-machine.ts";

/**
 * Flips one bit in a file of the node. The file is one whose corruption the node can notice, so the newest segment of the
 * log is spared: when the last batch there has wrong bytes, no checksum can tell corruption from a torn write, and the node
 * cuts the batch off. Returns the place of the bit, or undefined when the node has no such file.
 */
export function rot(disk: SimDisk, chance: number, only?: RegExp): string | undefined {
  const files = [...disk.files()].filter(([path, content]) => content.length > 0 && isBelieved(path));
  const segments = files.map(([path]) => path).filter((path) => path.endsWith(".log"));
  const newest = segments.sort((a, b) => batchOf(a) - batchOf(b)).at(-1);
  const part = parts[chance % parts.length]!;
  const candidates = files
    .filter(([path]) => path !== newest && (only?.test(path) ?? path.startsWith(`${dataDir}/${part}`)))
    .sort(([a], [b]) => (a < b ? -1 : 1));
  if (candidates.length === 0) return undefined;
  const [path, content] = candidates[chance % candidates.length]!;
  const used = lastUsed(content);
  const offset = Math.floor(chance / candidates.length) % used;
  disk.flip(path, offset, chance % 8);
  return `${path} at ${offset}`;
}

/** Flips one bit in the padding of a client's value, in the last segment before the newest that has one. */
export function rotLoggedValue(disk: SimDisk): void {
  const segments = [...disk.files()].filter(([path]) => path.endsWith(".log"));
  const [path, offset] = segments
    .sort(([a], [b]) => batchOf(b) - batchOf(a))
    .map(([path, content]) => [path, Buffer.from(content).lastIndexOf("........")] as const)
    .find(([, offset], at) => at > 0 && offset >= 0)!;
  disk.flip(path, offset, 0);
}

/** Half of the corruption hits the log. */
const parts = ["log", "log", "store", ""] as const;

/** The name of a segment begins with its first index and its first batch. */
function batchOf(path: string): number {
  return Number(/-(\d+)\.log$/.exec(path)?.[1] ?? 0);
}

function isBelieved(path: string): boolean {
  return path.startsWith(`${dataDir}/`) && !/LOCK$|\.tmp$|\/set-aside/.test(path);
}

/** Returns the end of the file's content. The zeros that were written ahead do not count. */
function lastUsed(content: Uint8Array): number {
  let length = content.length;
  while (length > 1 && content[length - 1] === 0) length--;
  return length;
}

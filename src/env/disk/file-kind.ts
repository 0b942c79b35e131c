import type { Stats } from "node:fs";

/** Returns the kind of a file in words, for an error message. */
export function kindOf(found: Stats): string {
  if (found.isFile()) return "an ordinary file";
  if (found.isSymbolicLink()) return "a symbolic link";
  if (found.isDirectory()) return "a directory";
  if (found.isFIFO()) return "a named pipe";
  if (found.isSocket()) return "a socket";
  return "a device";
}

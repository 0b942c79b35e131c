import { existsSync, realpathSync } from "node:fs";
import { dirname, resolve } from "node:path";

/**
 * Resolves `path` from the working directory. `others` has the different directories that exist at that path beside `file`,
 * or beside the target of that link.
 */
export function meaningsOf(path: string, file: string): { used: string; others: string[] } {
  const used = resolve(path);
  const others = [file, targetOf(file)]
    .map((each) => resolve(dirname(each), path))
    .filter((other) => existsSync(other) && targetOf(other) !== targetOf(used));
  return { used, others };
}

/** A missing file, and a pipe such as /dev/fd/63, have no real path. */
function targetOf(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}

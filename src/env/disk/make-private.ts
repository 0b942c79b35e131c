import { chmodSync, readdirSync, type Stats, statSync } from "node:fs";

/** See `Disk.makePrivate`. `path` itself may be a link, as to a log on another disk. Links below it are not followed. */
export function makePrivate(path: string): string[] {
  let found: Stats | undefined;
  try {
    found = statSync(path);
    if (found.isDirectory())
      return readdirSync(path, { withFileTypes: true })
        .filter((entry) => !entry.isSymbolicLink())
        .flatMap(({ name }) => makePrivate(`${path}/${name}`));
    if (found.isFile() && (found.mode & 0o077) !== 0) chmodSync(path, found.mode & 0o700);
    return [];
  } catch {
    // A file that cannot be examined is reported by the code that needs it.
    return found?.isFile() && (found.mode & 0o004) !== 0 ? [path] : [];
  }
}

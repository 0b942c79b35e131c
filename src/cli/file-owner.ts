import { existsSync, lstatSync, readFileSync, statSync } from "node:fs";

/**
 * Returns why a configuration that nobody has named must not be used, or undefined. Another user's file, or that user's
 * link, could send the command's values to that user's servers.
 */
export function problemOfOwner(path: string): string | undefined {
  const other = [lstatSync, statSync]
    .map((stat) => stat(path, { throwIfNoEntry: false })?.uid ?? 0)
    .find((uid) => uid !== 0 && uid !== process.getuid?.() && uid !== serviceUid());
  return other === undefined ? undefined : `it belongs to another user (uid ${other})`;
}

export function isBrokenLink(path: string): boolean {
  try {
    return lstatSync(path).isSymbolicLink() && !existsSync(path);
  } catch {
    return false;
  }
}

function serviceUid(): number {
  return Number(/^kvraft:[^:]*:(\d+):/m.exec(readFileSync("/etc/passwd", "utf8"))?.[1]);
}

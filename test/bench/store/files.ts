import { readdirSync, statSync } from "node:fs";

/** Returns the bytes of all files in a directory. A file that is removed meanwhile does not count. */
export function directoryBytes(directory: string): number {
  let bytes = 0;
  for (const name of readdirSync(directory))
    bytes += statSync(`${directory}/${name}`, { throwIfNoEntry: false })?.size ?? 0;
  return bytes;
}

/**
 * Returns the number of files in a directory of numbered files, and the size of the newest one. The sizes of all files would
 * take so long that they would disturb the measured loop.
 */
export function directoryMark(directory: string): string {
  const names = readdirSync(directory);
  const newest = names.reduce((last, name) => (/^\d/.test(name) && name > last ? name : last), "");
  const bytes = statSync(`${directory}/${newest}`, { throwIfNoEntry: false })?.size ?? 0;
  return `${names.length} files, ${newest} of ${bytes} bytes`;
}

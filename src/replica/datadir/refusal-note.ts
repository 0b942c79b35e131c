/** The file `refusals`. It says that members have refused each other, which `kvraft doctor` cannot see in one directory. */
import type { Disk } from "../../env/disk/disk.ts";
import { replaceFile } from "../../env/disk/replace-file.ts";
import { emptyBytes, fromUtf8, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";

const fileName = "refusals";

export function readRefusalNote(disk: Disk, dataDir: string): string {
  return fromUtf8(disk.read(`${dataDir}/${fileName}`) ?? emptyBytes);
}

/** Writes `text` to the file `refusals`, or removes that file if `text` is empty. */
export function writeRefusalNote(disk: Disk, dataDir: string, text: string): void {
  try {
    if (text === readRefusalNote(disk, dataDir)) return;
    if (text === "") disk.remove(`${dataDir}/${fileName}`);
    else replaceFile(disk, dataDir, fileName, toUtf8(text));
  } catch (error) {
    // Ignore a disk error: the server's log and its status report the same text.
    if (!(error instanceof KvraftError)) throw error;
  }
}

import type { Disk } from "../../env/disk/disk.ts";
import { withFile } from "../../env/disk/with-file.ts";
import { codeOf } from "../../env/error-code.ts";
import type { Bytes } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";

/** The operating system reads files in pages of this many bytes, so one bad sector makes a whole page unreadable. */
const pageBytes = 4096;

/**
 * Whether `error` is a read failure of the device (EIO). Other errors, such as a denied permission, do not indicate
 * corruption.
 */
export function isBadSector(error: unknown): boolean {
  return error instanceof KvraftError && codeOf(error.cause) === "EIO";
}

/** Returns the content of a file, with zeros in the place of the pages that the disk cannot read. */
export function readAroundBadSectors(disk: Disk, path: string): { bytes: Bytes; isComplete: boolean } {
  return withFile(disk, path, (file) => {
    const content = { bytes: new Uint8Array(file.size()), isComplete: true };
    for (let at = 0; at < content.bytes.length; at += pageBytes) {
      try {
        content.bytes.set(file.read(at, pageBytes), at);
      } catch (error) {
        if (!isBadSector(error)) throw error;
        content.isComplete = false;
      }
    }
    return content;
  });
}

import { closeSync, openSync, statSync } from "node:fs";
import { constants } from "node:os";
import { libc } from "../libc.ts";

/** FALLOC_FL_KEEP_SIZE of fallocate(2). */
const keepSize = 1;
const blockBytes = 512;

/** See `Disk.allocate`. A lack of space is no error here, because the blocks that were found stay allocated. */
export function allocate(path: string, bytes: number): number | undefined {
  if (bytes > 0) {
    const system = libc();
    const descriptor = openSync(path, "a", 0o600);
    const isDone = system?.fallocate(descriptor, keepSize, 0, bytes) === 0;
    const error = isDone ? 0 : (system?.errno() ?? constants.errno.ENOSYS);
    closeSync(descriptor);
    // Any other error, such as EPERM from a seccomp profile, says nothing about free space.
    if (![0, constants.errno.ENOSPC, constants.errno.EDQUOT].includes(error)) return undefined;
  }
  return statSync(path).blocks * blockBytes;
}

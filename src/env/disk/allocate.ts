import { closeSync, openSync, statSync } from "node:fs";
import { constants } from "node:os";

/** FALLOC_FL_KEEP_SIZE of fallocate(2). */
const keepSize = 1;
const blockBytes = 512;

/** Returns 0, or the number of the error. */
type Fallocate = (descriptor: number, bytes: number) => number;

let fallocate: Fallocate | undefined;

/** See `Disk.allocate`. A lack of space is no error here, because the blocks that were found stay allocated. */
export function allocate(path: string, bytes: number): number | undefined {
  if (bytes > 0) {
    fallocate ??= loadFallocate();
    const descriptor = openSync(path, "a", 0o644);
    const error = fallocate(descriptor, bytes);
    closeSync(descriptor);
    // Any other error, such as EPERM from a seccomp profile, says nothing about free space.
    if (![0, constants.errno.ENOSPC, constants.errno.EDQUOT].includes(error)) return undefined;
  }
  return statSync(path).blocks * blockBytes;
}

function loadFallocate(): Fallocate {
  const { dlopen, read } = require("bun:ffi") as typeof import("bun:ffi");
  const musl = `libc.musl-${process.arch === "x64" ? "x86_64" : "aarch64"}.so.1`;
  for (const library of ["libc.so.6", musl])
    try {
      const { symbols } = dlopen(library, {
        fallocate: { args: ["i32", "i32", "i64", "i64"], returns: "i32" },
        __errno_location: { args: [], returns: "ptr" },
      });
      const errorAt = symbols.__errno_location()!;
      return (descriptor, bytes) =>
        symbols.fallocate(descriptor, keepSize, 0, bytes) === 0 ? 0 : read.i32(errorAt);
    } catch {
      // This is not the C library of this system.
    }
  return () => constants.errno.ENOSYS;
}

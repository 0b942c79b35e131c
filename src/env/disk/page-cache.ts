import { closeSync, openSync } from "node:fs";

/** POSIX_FADV_DONTNEED of posix_fadvise(2). */
const notNeeded = 4;

let advise: ((descriptor: number) => void) | undefined;

/** Asks Linux to forget its copy of a file, so that the next read comes from the disk. Elsewhere this does nothing. */
export function forgetCached(path: string): void {
  advise ??= loadAdvise();
  const descriptor = openSync(path, "r");
  advise(descriptor);
  closeSync(descriptor);
}

function loadAdvise(): (descriptor: number) => void {
  if (process.platform !== "linux") return () => {};
  try {
    const { dlopen } = require("bun:ffi") as typeof import("bun:ffi");
    const { symbols } = dlopen("libc.so.6", {
      posix_fadvise: { args: ["i32", "i64", "i64", "i32"], returns: "i32" },
    });
    return (descriptor) => void symbols.posix_fadvise(descriptor, 0, 0, notNeeded);
  } catch {
    // Without glibc, posix_fadvise(2) cannot be loaded, so the page cache is left as it is.
    return () => {};
  }
}

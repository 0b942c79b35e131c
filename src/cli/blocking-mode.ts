/** From fcntl(2) of Linux. */
const [getFlags, setFlags, nonBlocking] = [3, 4, 0o4000];

/**
 * Call before Bun first writes to stdout or stderr as a stream. Bun makes a pipe non-blocking, which holds for all processes
 * that share it. So the next program of `(kvraft list; cat file) | less` would fail with EAGAIN.
 */
export function restoreBlockingAtExit(descriptor: 1 | 2): void {
  if (process.platform !== "linux") return;
  try {
    const { dlopen } = require("bun:ffi") as typeof import("bun:ffi");
    const { fcntl } = dlopen("libc.so.6", { fcntl: { args: ["i32", "i32", "i32"], returns: "i32" } }).symbols;
    if ((fcntl(descriptor, getFlags, 0) & nonBlocking) !== 0) return;
    process.on("exit", () => fcntl(descriptor, setFlags, fcntl(descriptor, getFlags, 0) & ~nonBlocking));
  } catch {
    // The C library is not glibc.
  }
}

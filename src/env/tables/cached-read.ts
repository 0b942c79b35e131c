import type { Bytes } from "../../lib/bytes.ts";

type Read = (descriptor: number, bytes: Bytes, position: number) => number;

/** RWF_NOWAIT of preadv2(2): fail with EAGAIN instead of waiting for the disk. */
const noWait = 8;

let read: Read | undefined;

/** Reads what the page cache has. Returns -1 if it has nothing, and where the system has no such call. */
export function cachedRead(descriptor: number, bytes: Bytes, position: number): number {
  read ??= loadRead();
  return read(descriptor, bytes, position);
}

function loadRead(): Read {
  if (process.platform !== "linux") return () => -1;
  try {
    const { dlopen, ptr } = require("bun:ffi") as typeof import("bun:ffi");
    const { preadv2 } = dlopen("libc.so.6", {
      preadv2: { args: ["i32", "ptr", "i32", "i64", "i32"], returns: "i32" },
    }).symbols;
    // A `struct iovec` of a 64-bit little-endian machine: the address and the length.
    const vector = new Uint32Array(new ArrayBuffer(16));
    return (descriptor, bytes, position) => {
      const address = Number(ptr(bytes));
      vector[0] = address % 2 ** 32;
      vector[1] = Math.floor(address / 2 ** 32);
      vector[2] = bytes.length;
      return preadv2(descriptor, vector, 1, position, noWait);
    };
  } catch {
    // Without glibc, preadv2(2) cannot be loaded, so report that nothing is cached.
    return () => -1;
  }
}

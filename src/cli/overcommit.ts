/**
 * With `vm.overcommit_memory=2`, Linux counts memory that is only reserved. The runtime reserves up to 4 GiB for the shapes
 * of objects, which other programs then lack. It takes another size only from its environment, when it starts.
 */
import { readFileSync, realpathSync } from "node:fs";
import { shapesVariable } from "../env/shapes.ts";
import { openDescriptors } from "./inherited-files.ts";

/** The environment entry that limits the runtime's memory for object shapes to 64 MiB, enough for the largest JSON body. */
export const smallReservation = `${shapesVariable}=65536\0`;
/** F_SETFD of fcntl(2). */
const setDescriptorFlags = 2;

/** Under strict overcommit, starts this program anew in the same process, with a small reservation. Otherwise returns. */
export function fitStrictOvercommit(): void {
  if (process.env[shapesVariable] !== undefined) return;
  try {
    if (readFileSync("/proc/sys/vm/overcommit_memory", "latin1").trim() === "2") executeAgain();
  } catch {
    // Without /proc or the C library, the program runs as it is.
  }
}

/** `process.execve` would close inherited descriptors, and change bytes that are not UTF-8. */
function executeAgain(): void {
  const { dlopen, ptr } = require("bun:ffi") as typeof import("bun:ffi");
  const { execve, fcntl } = dlopen("libc.so.6", {
    execve: { args: ["ptr", "ptr", "ptr"], returns: "i32" },
    fcntl: { args: ["i32", "i32", "i32"], returns: "i32" },
  }).symbols;
  /**
   * Builds an argv or envp array for execve(2). Pointers and strings share one buffer, so the GC cannot free the strings.
   */
  const vectorOf = (strings: string): Buffer => {
    const starts = Array.from(strings.matchAll(/[^\0]*\0/g), ({ index }) => index);
    const tableBytes = 8 * (starts.length + 1);
    const vector = Buffer.from(new ArrayBuffer(tableBytes + strings.length));
    vector.write(strings, tableBytes, "latin1");
    for (const [at, start] of starts.entries())
      vector.writeBigUInt64LE(BigInt(ptr(vector) + tableBytes + start), 8 * at);
    return vector;
  };
  const args = vectorOf(readFileSync("/proc/self/cmdline", "latin1"));
  const variables = vectorOf(smallReservation + readFileSync("/proc/self/environ", "latin1"));
  // Clear the close-on-exec flag that Bun sets. An inherited descriptor may be the configuration, or a lock of flock(1).
  for (const descriptor of openDescriptors()) fcntl(descriptor, setDescriptorFlags, 0);
  execve(Buffer.from(`${calledPath()}\0`), args, variables);
}

/** The process is named after this path, and `pgrep etcd` must still find it. */
function calledPath(): string {
  const path = Bun.which(process.argv0);
  return path !== null && realpathSync(path) === process.execPath ? path : process.execPath;
}

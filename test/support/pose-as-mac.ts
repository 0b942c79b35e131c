/** Lets a process of Bun on Linux take the paths of macOS, with a stand-in for Apple's C library that logs each flush. */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";

export const canPoseAsMac = process.platform === "linux" && Bun.which("cc") !== null;

/** `FLUSH_ERRNO` makes each flush fail with that number. */
const library = `
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
int *__error(void) { return &errno; }
int fcntl(int descriptor, int command) {
  char link[64], path[4096] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
  if (command != 51 || readlink(link, path, sizeof path - 1) < 0) abort();
  FILE *log = fopen(getenv("FLUSH_LOG"), "a");
  fprintf(log, "%s\\n", path);
  fclose(log);
  if (!getenv("FLUSH_ERRNO")) return 0;
  errno = atoi(getenv("FLUSH_ERRNO"));
  return -1;
}`;

export interface PosingMac {
  readonly flags: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  /** The paths of the files and directories that were flushed, in order. */
  flushed(): string[];
}

export function poseAsMac(directory: string): PosingMac {
  const [preload, log] = [`${directory}/darwin.js`, `${directory}/flushes`];
  const standIn = `${directory}/stand-in.so`;
  // Once a library is loaded, dlopen finds it by its soname, even if that is a path which does not exist.
  const soname = "-Wl,-soname,/usr/lib/libSystem.B.dylib";
  execFileSync("cc", ["-shared", "-fPIC", soname, "-o", standIn, "-xc", "-"], { input: library });
  writeFileSync(
    preload,
    `globalThis.standIn = require("bun:ffi").dlopen(${JSON.stringify(standIn)}, { __error: { returns: "ptr" } });
    Object.defineProperty(process, "platform", { value: "darwin" });`,
  );
  writeFileSync(log, "");
  return {
    flags: ["--preload", preload],
    variables: { FLUSH_LOG: log },
    flushed: () => readFileSync(log, "utf8").split("\n").slice(0, -1),
  };
}

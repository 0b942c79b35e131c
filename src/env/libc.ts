/** The system calls that Bun does not offer. They need Linux and `bun:ffi`, so each caller also works without them. */
export interface Libc {
  fallocate(descriptor: number, mode: number, offset: number, bytes: number): number;
  fcntl(descriptor: number, command: number, argument: number): number;
  close(descriptor: number): number;
  listen(descriptor: number, backlog: number): number;
  setsockopt(descriptor: number, level: number, option: number, value: Int32Array, bytes: number): number;
  /** Returns the number of the error of the last call that has failed. */
  errno(): number;
}

let loaded: { readonly libc: Libc | undefined } | undefined;

/** Loads the C library at the first call. Returns undefined where that is not possible. */
export function libc(): Libc | undefined {
  loaded ??= { libc: process.platform === "linux" ? load() : undefined };
  return loaded.libc;
}

function load(): Libc | undefined {
  // Clients load this file, and webpack fails at a `require` of a module that it does not know.
  const { dlopen, read } = process.getBuiltinModule("bun:ffi") as typeof import("bun:ffi");
  const musl = `libc.musl-${process.arch === "x64" ? "x86_64" : "aarch64"}.so.1`;
  for (const library of ["libc.so.6", musl])
    try {
      const { symbols } = dlopen(library, {
        fallocate: { args: ["i32", "i32", "i64", "i64"], returns: "i32" },
        fcntl: { args: ["i32", "i32", "i32"], returns: "i32" },
        close: { args: ["i32"], returns: "i32" },
        listen: { args: ["i32", "i32"], returns: "i32" },
        setsockopt: { args: ["i32", "i32", "i32", "ptr", "u32"], returns: "i32" },
        __errno_location: { args: [], returns: "ptr" },
      });
      const errorAt = symbols.__errno_location()!;
      const { fallocate, fcntl, close, listen, setsockopt } = symbols;
      return { fallocate, fcntl, close, listen, setsockopt, errno: () => read.i32(errorAt) };
    } catch {
      // This is not the C library of this system.
    }
  return undefined;
}

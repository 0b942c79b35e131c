/** Starts a user's program with the environment and the file limit that kvraft was started with, before Bun changed them. */
import { readFileSync } from "node:fs";
import { fromUtf8Strict } from "../lib/bytes.ts";
import { smallReservation } from "./overcommit.ts";

type Variables = Readonly<Record<string, string>>;

/** RLIMIT_NOFILE of Linux on x64 and arm64. */
const openFiles = 7;

/** Returns the options of `Bun.spawn` for the exact environment of this process, and `added`. */
export function withCallersEnvironment(
  command: readonly string[],
  added: Variables,
): { cmd: string[]; env?: Record<string, string | undefined> } {
  const given = environment();
  // Pass the environment directly if it is valid UTF-8. Do the same for a missing program, so that `spawn` throws.
  if (given !== undefined || Bun.which(command[0]!) === null)
    return { cmd: [...command], env: { ...(given ?? process.env), ...added } };
  // Bun passes on variables with invalid UTF-8 only if the option `env` is absent, so let env(1) add the new variables.
  // env(1) would mistake a program path with "=" for an assignment, so such a program is started through nice(1).
  const assignments = Object.entries(added).map((pair) => pair.join("="));
  const through = command[0]!.includes("=") ? ["nice", "-n", "0", "--"] : [];
  return { cmd: ["/usr/bin/env", ...assignments, ...through, ...command] };
}

/** Returns this process's environment, or undefined if it is not UTF-8. `process.env` omits some, such as an empty TZ. */
function environment(): Record<string, string | undefined> | undefined {
  try {
    const text = fromUtf8Strict(readFileSync("/proc/self/environ"))?.replace(smallReservation, "");
    if (text === undefined) return undefined;
    return Object.fromEntries(text.matchAll(/([^\0=]+)=([^\0]*)/g).map(([, name, value]) => [name, value]));
  } catch {
    return JSON.stringify(process.env).includes("\ufffd") ? undefined : process.env;
  }
}

/**
 * Calls `spawn` under the caller's soft limit of open files. The runtime has raised that limit to the hard one before any
 * code of kvraft ran, so only the parent process still knows it.
 */
export function withCallersFileLimit<T>(spawn: () => T): T {
  const [own, parent] = [limitsOf("self"), limitsOf(process.ppid)];
  // With another hard limit, this process was given limits of its own, as by systemd's LimitNOFILE.
  if (own === undefined || parent === undefined || parent[1] !== own[1] || parent[0] === own[0])
    return spawn();
  setLimits ??= loadSetLimits();
  setLimits(parent);
  try {
    return spawn();
  } finally {
    setLimits(own);
  }
}

/** Returns the soft and the hard limit, as a `struct rlimit`. */
function limitsOf(id: number | "self"): BigUint64Array | undefined {
  try {
    const found = /^Max open files +(\d+) +(\d+)/m.exec(readFileSync(`/proc/${id}/limits`, "utf8"));
    return found === null ? undefined : BigUint64Array.from(found.slice(1), BigInt);
  } catch {
    return undefined;
  }
}

let setLimits: ((limits: BigUint64Array) => void) | undefined;

function loadSetLimits(): (limits: BigUint64Array) => void {
  try {
    const { dlopen } = require("bun:ffi") as typeof import("bun:ffi");
    const { symbols } = dlopen("libc.so.6", { setrlimit: { args: ["i32", "ptr"], returns: "i32" } });
    return (limits) => void symbols.setrlimit(openFiles, limits);
  } catch {
    // Without the JIT there is no FFI, and the program gets the higher limit.
    return () => {};
  }
}

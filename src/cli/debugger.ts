/** The runtime obeys BUN_INSPECT and its kin before any code of kvraft runs. A debugger can run any code in the process. */
import { runtimeArguments } from "../env/own-program.ts";
import { KvraftError } from "../lib/error.ts";

/**
 * Returns only if the environment asks for no debugger. Otherwise a client replaces its process by one without these
 * variables, which closes the debugger: editors set them in all their terminals. A server throws a KvraftError (USAGE).
 */
export function leaveDebugger(isServer: boolean): void {
  const names = Object.keys(process.env).filter(
    (name) => name.startsWith("BUN_INSPECT") && process.env[name],
  );
  if (names.length === 0) return;
  const args = [process.argv0, ...runtimeArguments(), ...process.argv.slice(2)];
  const rest = Object.entries(process.env).filter(([name]) => !names.includes(name));
  // The runtime has replaced bytes that are not UTF-8, so it could not pass them on.
  const isExact = ![...args, ...rest.flat()].some((text) => text?.includes("\ufffd"));
  if (!isServer && isExact) process.execve?.(process.execPath, args, Object.fromEntries(rest));
  const problem = "the runtime lets a debugger run any code in this process";
  throw new KvraftError("USAGE", `Cannot start: ${problem}; unset ${names.join(" and ")}`);
}

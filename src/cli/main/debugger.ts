/**
 * Keeps debuggers out, because they can run any code in the process. Bun obeys variables such as BUN_INSPECT before any code
 * of kvraft runs.
 */
import { runtimeArguments } from "../../env/own-program.ts";
import { KvraftError } from "../../lib/error.ts";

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
  // Restart only if no argument or variable had invalid UTF-8: the runtime has replaced those bytes, so they are lost.
  const isExact = ![...args, ...rest.flat()].some((text) => text?.includes("\ufffd"));
  // Without /proc, `execPath` is only the name under which the program was called.
  const program = Bun.which(process.execPath) ?? process.execPath;
  if (!isServer && isExact) process.execve?.(program, args, Object.fromEntries(rest));
  const problem = "the runtime lets a debugger run any code in this process";
  throw new KvraftError("USAGE", `Cannot start: ${problem}; unset ${names.join(" and ")}`);
}

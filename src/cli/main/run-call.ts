import type { Call, Command, CommandGroup, Context } from "../context.ts";
import { exitStatusOf } from "../exit-status.ts";
import { stderrFor, tellError } from "../output/messages.ts";

/** Runs a command and returns its exit status. Errors are written to stderr; the promise never rejects. */
export async function runCall(
  context: Context,
  command: Command,
  call: Call,
  groups: readonly CommandGroup[],
): Promise<number> {
  const formatted = { ...context, stderr: stderrFor(call.settings.format, context.stderr) };
  try {
    context.leaveDebugger?.(["server", "dev", "etcd"].includes(command.name));
    return await command.run(command.isShellOnly ? context : formatted, call, groups);
  } catch (error) {
    tellError(formatted, error);
    return exitStatusOf(error);
  }
}

import { passwordBytesMax } from "../../api/calls/users.ts";
import { passwordIn, usablePassword } from "../../client/connection-rules.ts";
import { KvraftError } from "../../lib/error.ts";
import { usageError } from "../args.ts";
import type { Call, Command, Context, Flag } from "../context.ts";
import { readAll } from "../input.ts";
import { nameArgument } from "../login-options.ts";
import type { Target } from "../target.ts";

export const noPasswordFlag = {
  name: "no-password",
  summary: "the user logs in only with a certificate of this name",
} as const satisfies Flag;

export const passwordAdvice =
  "At a terminal, you type the new password twice. Otherwise it is read from stdin.";

/**
 * Returns the name in a command's only argument. The command must let the parser accept more arguments, because the parser's
 * error would print them, and one of them may be a password.
 */
export function userArgument({ positionals }: Call, command: Command): string {
  if (positionals.length > 1)
    throw usageError(
      `${command.name} takes only the name; type the password when asked, or send it to stdin`,
      command,
    );
  return nameArgument("user", positionals[0]);
}

/** Returns a function that reads the new password of `user`, which is null with --no-password. */
export function passwordSourceOf(
  context: Context,
  { flags }: Call<"no-password">,
  command: Command,
  user: string,
): (target: Target) => Promise<string | null> {
  if (flags.has("no-password")) return async () => null;
  if (!context.stdin.isTerminal && !context.stdin.hasContent)
    throw usageError(
      `${command.name} needs a password from a terminal or from stdin, or --no-password`,
      command,
    );
  return async (target) => {
    await target.checkTlsForPassword?.();
    return newPassword(context, user);
  };
}

async function newPassword(context: Context, user: string): Promise<string> {
  if (!context.stdin.isTerminal)
    return passwordIn(await readAll(context.stdin, "password", passwordBytesMax + "\r\n".length), "on stdin");
  const password = usablePassword(await context.askSecret(`New password of ${user}: `), "that was typed");
  if (password === (await context.askSecret("Type it again: "))) return password;
  throw new KvraftError("USAGE", "Cannot use the new password: the two lines differ; nothing was changed");
}

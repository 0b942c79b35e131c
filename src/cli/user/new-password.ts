import { passwordBytesMax } from "../../api/calls/users.ts";
import { passwordIn, usablePassword } from "../../client/connection-rules.ts";
import { KvraftError } from "../../lib/error.ts";
import { usageError } from "../args.ts";
import { changingCommand } from "../auth/admin-command.ts";
import { nameArgument } from "../auth/login-options.ts";
import type { Command, Context } from "../context.ts";
import { checkTlsForPassword } from "../endpoints.ts";
import { readAll } from "../input.ts";

/** Makes a command that reads a new password for a user, and passes it to `client.users[method]`. */
export function commandWithPassword(
  method: "add" | "setPassword",
  description: Pick<Command, "name" | "foreignNames" | "summary" | "details">,
): Command {
  const { name, details } = description;
  return changingCommand(
    {
      ...description,
      usage: "<user>",
      // Let the parser accept extra arguments, because its error message would print them, and one of them may be a
      // password. The code below refuses them without printing them.
      argumentsMax: Number.POSITIVE_INFINITY,
      flags: [{ name: "no-password", summary: "the user logs in only with a certificate of this name" }],
      details: `${details}\nAt a terminal, you type the new password twice. Otherwise it is read from stdin.`,
      examples: [`kvraft ${name} alice`, `kvraft ${name} backup --no-password`],
    },
    ({ positionals, flags, settings }, context, command) => {
      if (positionals.length > 1)
        throw usageError(
          `${name} takes only the name; type the password when asked, or send it to stdin`,
          command,
        );
      const user = nameArgument("user", positionals[0]);
      const hasPassword = !flags.has("no-password");
      if (hasPassword && !context.stdin.isTerminal && !context.stdin.hasContent)
        throw usageError(`${name} needs a password from a terminal or from stdin, or --no-password`, command);
      return async ({ users }) => {
        if (!hasPassword) return users[method](user, null);
        await checkTlsForPassword(context, settings);
        return users[method](user, await newPassword(context, user));
      };
    },
  );
}

async function newPassword(context: Context, user: string): Promise<string> {
  if (!context.stdin.isTerminal)
    return passwordIn(await readAll(context.stdin, "password", passwordBytesMax + "\r\n".length), "on stdin");
  const password = usablePassword(await context.askSecret(`New password of ${user}: `), "that was typed");
  if (password === (await context.askSecret("Type it again: "))) return password;
  throw new KvraftError("USAGE", "Cannot use the new password: the two lines differ; nothing was changed");
}

import { usablePassword } from "../../client/connection-rules.ts";
import { usageError } from "../args.ts";
import { changingCommand } from "../auth/admin-command.ts";
import type { Command, Context, Settings } from "../context.ts";
import { givenUser } from "../login-options.ts";
import type { Target } from "../target.ts";
import { noPasswordFlag, passwordAdvice, passwordSourceOf, userArgument } from "./new-password.ts";

export const userPasswordCommand = changingCommand(
  {
    name: "user password",
    foreignNames: ["user passwd", "passwd"],
    summary: "Change the password of a user, or your own",
    usage: "[user]",
    argumentsMax: Number.POSITIVE_INFINITY,
    flags: [noPasswordFlag],
    details: [
      "All logins and tokens of the user end; kvraft user rotate avoids that.",
      "With a name, the command needs the role admin. Without one, it needs your present password.",
      passwordAdvice,
    ].join("\n"),
    examples: [
      "kvraft user password alice",
      "kvraft user password --user alice",
      "kvraft user password backup --no-password",
    ],
  },
  (call, context, command) => {
    if (call.positionals.length > 0) {
      const user = userArgument(call, command);
      const passwordOf = passwordSourceOf(context, call, command, user);
      return async ({ users }, target) => users.setPassword(user, await passwordOf(target));
    }
    if (call.flags.has("no-password")) throw usageError("--no-password needs the name of a user", command);
    return async ({ auth, users }, target) => {
      const { user } = await auth.status();
      const present = await presentPassword(context, call.settings, target, command);
      await users.changeOwnPassword(
        present,
        (await passwordSourceOf(context, call, command, user ?? "")(target))!,
      );
    };
  },
);

async function presentPassword(
  context: Context,
  settings: Settings,
  target: Target,
  command: Command,
): Promise<string> {
  const { KVRAFT_PASSWORD, KVRAFT_PASSWORD_FILE } = context.environment;
  const isNamed = givenUser(context, settings) !== undefined;
  // A REPL may have been left open, so the password of its login is no proof.
  if (
    (context.prompt !== undefined && context.stdin.isTerminal) ||
    (isNamed && !KVRAFT_PASSWORD && !KVRAFT_PASSWORD_FILE)
  )
    return usablePassword(await context.askSecret("Present password: "), "that was typed");
  const { password } = await target.login();
  if (password === undefined)
    throw usageError(
      "user password needs the name of a user, because this command has no password of its own",
      command,
    );
  return typeof password === "function" ? password() : password;
}

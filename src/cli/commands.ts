import { parseCommandLine } from "./args.ts";
import { authResetCommand } from "./auth/reset.ts";
import { accessCommands, clusterCommands, keyCommands, lifetimeCommands } from "./client-commands.ts";
import type { Command, Context } from "./context.ts";
import { devCommand } from "./dev/dev.ts";
import { doctorCommand } from "./doctor.ts";
import { describeError, exitStatus, exitStatusOf } from "./exit-status.ts";
import { type CommandGroup, generalHelp, helpOn, makeHelpCommand } from "./help.ts";
import { electCommand } from "./lock/elect.ts";
import { lockCommand } from "./lock/lock.ts";
import { replCommand } from "./prompt/repl.ts";
import { serverCommand } from "./server/server.ts";
import { snapshotInspectCommand } from "./snapshot/inspect.ts";
import { snapshotRestoreCommand } from "./snapshot/restore.ts";
import { snapshotSaveCommand } from "./snapshot/save.ts";
import { printVersion, versionCommand } from "./version.ts";

/** All commands, in the order of the help text. */
const groups: readonly CommandGroup[] = [
  { title: "Start", commands: [devCommand, serverCommand, replCommand] },
  { title: "Keys and values", commands: keyCommands },
  { title: "Expiry, leases and locks", commands: [...lifetimeCommands, lockCommand, electCommand] },
  { title: "Cluster", commands: clusterCommands },
  { title: "Users and roles", commands: accessCommands },
  {
    title: "Backup and repair",
    commands: [
      snapshotSaveCommand,
      snapshotInspectCommand,
      snapshotRestoreCommand,
      doctorCommand,
      authResetCommand,
    ],
  },
  { title: "Other", commands: [versionCommand, makeHelpCommand(() => groups)] },
];

export const commands: readonly Command[] = groups.flatMap((group) => group.commands);

/** Runs a command line and returns its exit status. Errors are written to stderr; the promise never rejects. */
export async function runCommandLine(context: Context, args: readonly string[]): Promise<number> {
  try {
    const parsed = parseCommandLine(args, commands);
    switch (parsed.kind) {
      case "call":
        return await parsed.command.run(context, parsed.call);
      case "version":
        return printVersion(context, parsed.settings.format);
      case "help":
        context.stdout.write(helpOn(parsed.topic, groups));
        return exitStatus.done;
      case "nothing":
        context.stderr.write(generalHelp(groups));
        return exitStatus.usage;
    }
  } catch (error) {
    context.stderr.write(`${describeError(error)}\n`);
    return exitStatusOf(error);
  }
}

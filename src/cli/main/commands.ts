import { flagsIn, hasHostAfterHelp, parseCommandLine, usageError } from "../args.ts";
import { authResetCommand } from "../auth/reset.ts";
import { benchCommand } from "../bench/bench.ts";
import { certCaCommand } from "../cert/ca.ts";
import { certClientCommand } from "../cert/client.ts";
import { certExportCommand } from "../cert/export.ts";
import { certKeyCommand } from "../cert/key.ts";
import { certRevokeCommand } from "../cert/revoke.ts";
import { certServerCommand } from "../cert/server.ts";
import { certShowCommand } from "../cert/show.ts";
import { envCommand } from "../config/env.ts";
import { configExampleCommand } from "../config/example.ts";
import { configShowCommand } from "../config/show.ts";
import { consoleCommand } from "../console/console.ts";
import type { Command, CommandGroup, Context } from "../context.ts";
import { devCommand } from "../dev/dev.ts";
import { etcdCommand } from "../etcd/etcd.ts";
import { exitStatus, exitStatusOf } from "../exit-status.ts";
import { initCommand } from "../init/init.ts";
import { electCommand } from "../lock/elect.ts";
import { lockCommand } from "../lock/lock.ts";
import { completionCommand } from "../manual/completion.ts";
import { generalHelp, helpCommand, helpOn } from "../manual/help.ts";
import { licensesCommand } from "../manual/licenses.ts";
import { manCommand } from "../manual/man.ts";
import { printVersion, versionCommand } from "../manual/version.ts";
import { stderrFor, tellError, tellProblem } from "../output/messages.ts";
import { replCommand } from "../prompt/repl.ts";
import { doctorCommand } from "../server/doctor.ts";
import { serverCommand } from "../server/server.ts";
import { snapshotConvertCommand } from "../snapshot/convert.ts";
import { snapshotInspectCommand } from "../snapshot/inspect.ts";
import { snapshotKeygenCommand } from "../snapshot/keygen.ts";
import { snapshotListCommand } from "../snapshot/list.ts";
import { snapshotNowCommand } from "../snapshot/now.ts";
import { snapshotRestoreCommand } from "../snapshot/restore.ts";
import { snapshotSaveCommand } from "../snapshot/save.ts";
import { accessCommands, clusterCommands, keyCommands, lifetimeCommands } from "./client-commands.ts";
import { runCall } from "./run-call.ts";

/** All commands, in the order of the help text. */
export const groups: readonly CommandGroup[] = [
  {
    title: "Start",
    commands: [devCommand, initCommand, serverCommand, etcdCommand, replCommand, consoleCommand],
  },
  { title: "Keys and values", commands: keyCommands },
  { title: "Expiry, leases and locks", commands: [...lifetimeCommands, lockCommand, electCommand] },
  { title: "Cluster", commands: [...clusterCommands, benchCommand] },
  { title: "Users and roles", commands: [...accessCommands, authResetCommand, envCommand] },
  {
    title: "Certificates",
    commands: [
      certCaCommand,
      certServerCommand,
      certClientCommand,
      certShowCommand,
      certRevokeCommand,
      certKeyCommand,
      certExportCommand,
    ],
  },
  {
    title: "Backup and repair",
    commands: [
      snapshotSaveCommand,
      snapshotNowCommand,
      snapshotListCommand,
      snapshotInspectCommand,
      snapshotRestoreCommand,
      snapshotConvertCommand,
      snapshotKeygenCommand,
      doctorCommand,
    ],
  },
  {
    title: "Other",
    commands: [
      configShowCommand,
      configExampleCommand,
      completionCommand,
      manCommand,
      licensesCommand,
      versionCommand,
      helpCommand,
    ],
  },
];

export const commands: readonly Command[] = groups.flatMap((group) => group.commands);

/** Runs a command line and returns its exit status. Errors are written to stderr; the promise never rejects. */
export async function runCommandLine(context: Context, args: readonly string[]): Promise<number> {
  const format = flagsIn(args, commands).get("output") === "json" ? "json" : "plain";
  const formatted = { ...context, stderr: stderrFor(format, context.stderr) };
  try {
    // etcd's flags follow other rules than ours, so the command reads them itself.
    const foreign = args[0] === etcdCommand.name ? args.slice(1) : undefined;
    const parsed = parseCommandLine(foreign ? args.slice(0, 1) : args, commands);
    switch (parsed.kind) {
      case "call":
        if (parsed.command === etcdCommand && foreign === undefined)
          throw usageError("etcd must be the first word, and takes only its own flags", etcdCommand);
        return await runCall(
          context,
          parsed.command,
          { ...parsed.call, ...(foreign && { positionals: foreign }) },
          groups,
        );
      case "version":
        return printVersion(context, parsed.settings.format);
      case "help":
        context.stdout.write(helpOn(parsed.topic, groups, format));
        return exitStatus.done;
      case "nothing":
        tellProblem(formatted, "USAGE", generalHelp(groups).trimEnd());
        return exitStatus.usage;
    }
  } catch (error) {
    tellError(formatted, error);
    return exitStatusOf(error);
  } finally {
    // The hint comes last, because the help would scroll it out of sight.
    if (hasHostAfterHelp(args, commands))
      formatted.stderr.write("kvraft: -h shows the help; to name a server, write -e HOST[:PORT]\n");
  }
}

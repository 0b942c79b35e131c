import { usageError } from "../args.ts";
import type { Call, Client, Command, CommandGroup, Context, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { readLines } from "../input.ts";
import { withClient } from "../with-client.ts";
import { runPrompt } from "./prompt.ts";
import { ReplSession } from "./repl-session.ts";

export const replCommand: Command = {
  name: "repl",
  foreignNames: ["shell", "prompt", "cli", "console", "connect"],
  summary: "Open a prompt for the commands on keys and on the cluster",
  usage: "[CONFIG]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [],
  isShellOnly: true,
  details: [
    "CONFIG is the configuration file of a client, as with --config.",
    "",
    "At a terminal, type help to see the commands. They are those of the shell without kvraft: list user/ --keys. Tab",
    "completes commands, flags and keys. Ctrl-R searches the history. Ctrl-C clears the line, or ends the running command.",
    "Ctrl-D leaves. A value in quotes may have several lines. # begins a comment.",
    "",
    "The history is kept in $KVRAFT_HISTFILE, or in kvraft/history below $XDG_STATE_HOME or ~/.local/state. A line that",
    "begins with a space is not kept.",
    "",
    "If stdin is a pipe or a file, kvraft runs its lines without a prompt. Only values go to stdout. The first error",
    "ends the command, with the exit status of that error. An answer that is no, such as a missing key, is no error.",
  ].join("\n"),
  examples: ["kvraft repl", "kvraft repl config/client.yml", "printf 'put a 1\\nget a\\n' | kvraft repl"],
  run: (context, call, groups) => {
    const settings = settingsOf(call);
    return withClient(context, settings, (client, timeoutMs) =>
      runRepl(context, client, { ...settings, clientTimeoutMs: timeoutMs }, groups),
    );
  },
};

function settingsOf({ positionals: [configPath], settings }: Call): Settings {
  if (configPath === undefined) return settings;
  if (settings.configPath === undefined) return { ...settings, configPath };
  throw usageError("repl takes one configuration, found CONFIG and --config", replCommand);
}

/** Runs the lines of a terminal, a pipe or a file until the input ends or a line says `exit`. Returns the exit status. */
export async function runRepl(
  context: Context,
  client: Client,
  settings: Settings,
  groups: readonly CommandGroup[],
): Promise<number> {
  const session = new ReplSession(context, client, settings, context.stdin.isTerminal, groups);
  // After Ctrl-C, `session.client` may be a new client. The caller closes only the original, so close the new one here.
  if (context.stdin.isTerminal) return runPrompt(context, session).finally(() => session.client.close());
  for await (const line of readLines(context.stdin)) {
    const status = await session.run(line);
    if (status === "leave") return exitStatus.done;
    // Stop the script at an error. A negative answer (`exitStatus.negative`), such as a missing key, is not an error.
    if (status > exitStatus.negative) return status;
  }
  session.finish();
  return exitStatus.done;
}

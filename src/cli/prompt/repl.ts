import { type Bytes, emptyBytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { shellWord } from "../../lib/text.ts";
import { LineError } from "../../protocols/json/transaction-source.ts";
import { defineCommand, usageError } from "../args.ts";
import type { Call, Client, CommandGroup, Context, Flag, Settings } from "../context.ts";
import { exitStatus, reportedCodeOf } from "../exit-status.ts";
import { decoded, decodedContent, readLines } from "../input.ts";
import { stderrFor } from "../output/messages.ts";
import type { Target } from "../target.ts";
import { withClient } from "../with-client.ts";
import { runPrompt } from "./prompt.ts";
import { ReplSession } from "./repl-session.ts";

export const keepGoingFlag = {
  name: "keep-going",
  summary: "continue a script after a false condition",
} as const satisfies Flag;

/** These commands only ask, or have nothing to do for a missing key or lease. So their status 1 does not stop a script. */
const harmlessCommands: ReadonlySet<string> = new Set([
  "get",
  "ttl",
  "history",
  "expire",
  "persist",
  "lease show",
  "lease revoke",
  "user show",
  "role show",
  "status",
  "health",
  "upgrade status",
]);

export const replCommand = defineCommand({
  name: "repl",
  foreignNames: ["shell", "prompt", "cli", "connect"],
  summary: "Open a REPL for the commands on keys and on the cluster",
  usage: "[CONFIG]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [keepGoingFlag],
  isShellOnly: true,
  details: [
    "CONFIG is the configuration file of a client or a server, as with --config.",
    "",
    "At a terminal, type help to see the commands. They are those of the shell without kvraft: list user/ --keys. Tab",
    "completes commands, flags and keys. Ctrl-R searches the history. Ctrl-C clears the line, or ends the running command.",
    "Ctrl-D leaves. A value in quotes may have several lines. # begins a comment.",
    "",
    "The history is kept in $KVRAFT_HISTFILE, or in kvraft/history below $XDG_STATE_HOME or ~/.local/state. A line that",
    "begins with a space is not kept.",
    "",
    "If stdin is a pipe or a file, kvraft runs its lines without a prompt. Only values go to stdout. The first error",
    "ends the command, with its line number and exit status. A false condition, as of cas, put --if-absent or a txn",
    "without a write after else, ends it with status 1, unless it has --keep-going. A missing key does not end it.",
  ].join("\n"),
  examples: [
    "kvraft repl",
    "kvraft repl client.yml",
    "kvraft repl < script.txt",
    "printf 'put a 1\\nget a\\n' | kvraft repl",
  ],
  run: (context, call, groups): Promise<number> => {
    const settings = settingsOf(call);
    const keepsGoing = call.flags.has("keep-going");
    return withClient(context, settings, (client, target) =>
      runRepl(context, client, target, settings, groups, keepsGoing),
    ).catch(async (error: unknown) => {
      const [path] = call.positionals;
      if (path === undefined || !(error instanceof KvraftError) || !(await isScript(context, path, groups)))
        throw error;
      const problem = `Cannot use ${JSON.stringify(path)} as a configuration: it is a script`;
      throw new KvraftError("CONFIG", `${problem}; run it with: kvraft repl < ${shellWord(path)}`);
    });
  },
});

/** Whether the file looks like a REPL script: a line near its start begins with a command, and none with `servers:`. */
async function isScript(context: Context, path: string, groups: readonly CommandGroup[]): Promise<boolean> {
  const [head = emptyBytes] = context.openFile(path)?.chunks ?? [];
  const text = fromUtf8(await decodedContent(head).catch(() => emptyBytes));
  const names = groups.flatMap(({ commands }) =>
    commands.flatMap(({ name, aliases = [] }) => [name, ...aliases]),
  );
  return !/^\s*servers\s*:/m.test(text) && new RegExp(`^[ \\t]*(${names.join("|")})(\\s|$)`, "im").test(text);
}

function settingsOf({ positionals: [configPath], settings }: Call): Settings {
  if (configPath === undefined) return settings;
  if (settings.configPath === undefined) return { ...settings, configPath };
  throw usageError("repl takes one configuration, found CONFIG and --config", replCommand);
}

/** Runs the lines of a terminal, a pipe or a file until the input ends or a line says `exit`. Returns the exit status. */
export async function runRepl(
  context: Context,
  client: Client,
  target: Target,
  settings: Settings,
  groups: readonly CommandGroup[],
  keepsGoing: boolean,
): Promise<number> {
  const session = new ReplSession(context, client, target, settings, context.stdin.isTerminal, groups);
  // After Ctrl-C, `session.client` may be a new client. The caller closes only the original, so close the new one here.
  if (context.stdin.isTerminal) return runPrompt(context, session).finally(() => session.client.close());
  return runScript(context, session, settings, keepsGoing);
}

async function runScript(
  context: Context,
  session: ReplSession,
  { format }: Settings,
  keepsGoing: boolean,
): Promise<number> {
  for await (const line of readLines(decoded(context.stdin.chunks()))) {
    const status = await session.run(line).catch((error: unknown) => {
      throw withLine(error, session.line, line);
    });
    if (status === "leave") return exitStatus.done;
    const isNegative = status === exitStatus.negative;
    if (
      status === exitStatus.done ||
      (isNegative && (keepsGoing || harmlessCommands.has(session.commandName)))
    )
      continue;
    const hint = isNegative ? "; with --keep-going, it continues after such a line" : "";
    stderrFor(format, context.stderr).write(
      `kvraft: the script has stopped at line ${session.line}${hint}\n`,
    );
    return status;
  }
  try {
    session.finish();
  } catch (error) {
    throw withLine(error, session.line, emptyBytes);
  }
  return exitStatus.done;
}

/** Changes only the message, because the class and the fields of an error decide the exit status. */
function withLine(error: unknown, number: number, line: Bytes): unknown {
  if (!(error instanceof Error) || error instanceof LineError) return error;
  const isPasted =
    reportedCodeOf(error) === "USAGE" &&
    /[\u00a0\u2018\u2019\u201c-\u201e]/.test(fromUtf8(line.subarray(0, 4096)));
  const hint = isPasted
    ? "\nThe line has a no-break space or a typographic quote; only plain ones separate words"
    : "";
  error.message = `line ${number}: ${error.message}${hint}`;
  return error;
}

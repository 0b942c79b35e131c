import { defineCommand, findTopic, globalFlags, isGroup, usageError, usageOf } from "../args.ts";
import type { Command, CommandGroup, Flag, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { helpList } from "../output/columns.ts";
import { jsonLine } from "../output/output.ts";
import { columnsMax, wrapCommand, wrapHelp, wrapWords } from "../output/wrap.ts";

/** The commands on the first screen of `kvraft help`. */
const dailyCommands = [
  ...[
    "init",
    "server",
    "dev",
    "repl",
    "put",
    "get",
    "list",
    "delete",
    "watch",
    "history",
    "undo",
    "import",
    "export",
  ],
  ...["status", "health", "console", "member list", "user add", "snapshot save"],
];

export const helpCommand = defineCommand({
  name: "help",
  foreignNames: ["\\?"],
  summary: "Show help for kvraft or for a command",
  usage: "[command]",
  argumentsMin: 0,
  argumentsMax: 2,
  flags: [{ name: "all", summary: "describe each command, the flags of every command, and the exit codes" }],
  examples: [
    "kvraft help",
    "kvraft help --all",
    "kvraft help put",
    "kvraft help member",
    "kvraft help member add",
  ],
  run: async (context, { positionals: words, settings, flags }, groups): Promise<number> => {
    const commands = groups.flatMap((group) => group.commands);
    const topic = words.length === 0 ? undefined : findTopic(words, commands);
    if (topic !== undefined && flags.has("all")) throw usageError("--all takes no command", helpCommand);
    const isFull = flags.has("all") && settings.format === "plain";
    context.stdout.write(isFull ? fullHelp(groups) : helpOn(topic, groups, settings.format));
    return exitStatus.done;
  },
});

/** Returns the help text for one command, for a command group such as `member`, or for the whole program. */
export function helpOn(
  topic: Command | readonly Command[] | undefined,
  groups: readonly CommandGroup[],
  format: Settings["format"],
): string {
  if (format === "json")
    return [topic ?? groups.flatMap(({ commands }) => commands)].flat().map(jsonHelp).join("");
  if (topic === undefined) return generalHelp(groups);
  return isGroup(topic) ? groupHelp(topic) : commandHelp(topic);
}

function jsonHelp({ name, usage, summary, details, flags, examples }: Command): string {
  const shown = flagRows(flags).map(([flag, text]) => ({ flag: flag.trim(), summary: text }));
  return jsonLine({ name, usage, summary, details, flags: shown, examples });
}

/** The help for a group, such as `kvraft help member`. */
function groupHelp(group: readonly Command[]): string {
  const [first] = group[0]!.name.split(" ");
  return [
    "Commands:",
    ...commandTable(group),
    "",
    "Examples:",
    ...group.flatMap(({ examples }) => exampleLines(examples.slice(0, 1))),
    "",
    `Help for one command: kvraft help ${first} <command>`,
    "",
  ].join("\n");
}

function commandTable(commands: readonly Command[]): string[] {
  return helpList(commands.map((command) => [usageOf(command), command.summary]));
}

function exampleLines(examples: readonly string[]): string[] {
  return examples.flatMap((example) => wrapCommand(example, "  "));
}

function summaryTable(commands: readonly Command[]): string[] {
  return helpList(commands.map(({ name, summary }) => [name, summary]));
}

export const endpointsHelp = [
  "Without --endpoints, kvraft takes the servers from the first of these that exists: the file of --config, the variable",
  "KVRAFT_URL or KVRAFT_ENDPOINTS, ./kvraft.client.yml, ~/.config/kvraft/client.yml, the configuration of a secure",
  "server on this machine, and 127.0.0.1:5001 to 5003.",
];

export const exitStatusHelp = [
  "  0  done",
  "  1  the answer is no (for example: key not found), or a server stopped because of a fault",
  "  2  wrong arguments, configuration, file or data directory",
  "  3  no server accepted the request; nothing was changed",
  "  4  the server refused the request",
  "  5  the outcome is unknown: the request may have been carried out, or may still be; or it was carried out, but its",
  "     output was lost, because stdout took no more data",
];

const heading = [
  "kvraft, a replicated key-value database",
  "",
  "Usage: kvraft <command> [arguments] [flags]",
];

/** The text of `kvraft help`: the daily commands, then only the names of the others. */
export function generalHelp(groups: readonly CommandGroup[]): string {
  const all = groups.flatMap(({ commands }) => commands);
  const othersOf = (commands: readonly Command[]): string => {
    const others = commands.filter(({ name }) => !dailyCommands.includes(name));
    return [...new Set(others.map(({ name }) => name.split(" ")[0]))].join(", ");
  };
  return [
    ...heading,
    "",
    ...summaryTable(dailyCommands.map((daily) => all.find(({ name }) => name === daily)!)),
    "",
    "More commands:",
    ...helpList(groups.map(({ title, commands }) => [title, othersOf(commands)])),
    "",
    "Choose the servers with -e HOST:PORT,... and get JSON with -o json.",
    "Set up your first server:            kvraft init",
    "Help for one command:                kvraft help <command>",
    "All commands, flags and exit codes:  kvraft help --all",
    "",
  ].join("\n");
}

function fullHelp(groups: readonly CommandGroup[]): string {
  return [
    ...heading,
    ...groups.flatMap(({ title, commands }) => ["", `${title}:`, ...summaryTable(commands)]),
    "",
    "Flags of every command:",
    ...flagTable(globalFlags),
    "",
    ...wrapHelp(endpointsHelp.join("\n")),
    "",
    "Exit codes:",
    ...wrapHelp(exitStatusHelp.join("\n")),
    "",
    "Help for one command: kvraft help <command>",
    "",
  ].join("\n");
}

/** The text of `kvraft help <command>` and `kvraft <command> --help`. */
function commandHelp(command: Command): string {
  const flags = flagTable(command.flags);
  return [
    ...wrapWords(command.summary),
    "",
    "Examples:",
    ...exampleLines(command.examples),
    "",
    ...wrapWords(`kvraft ${usageOf(command)}`, "Usage: ", "         "),
    ...(command.aliases === undefined
      ? []
      : [`Also:  ${command.aliases.map((name) => `kvraft ${name}`).join(", ")}`]),
    ...(command.details === undefined ? [] : ["", ...wrapHelp(command.details)]),
    ...(flags.length === 0 ? [] : ["", "Flags:", ...flags]),
    "",
    "Flags of every command: kvraft help --all",
    "",
  ].join("\n");
}

/**
 * Returns the output of `help` at the interactive prompt: a list of commands, or the details of one. It omits the
 * examples that need a shell.
 */
export function promptHelp(topic: Command | readonly Command[]): string {
  if (isGroup(topic)) return `${commandTable(topic).join("\n")}\n`;
  const flags = flagTable(topic.flags);
  const details = topic.details === undefined ? [] : ["", ...wrapHelp(topic.details)];
  const shown = topic.isShellOnly ? topic.examples : topic.examples.flatMap(atPrompt);
  const lines = [
    ...wrapWords(topic.summary),
    ...(shown.length === 0 ? [] : ["", "Examples:", ...exampleLines(shown)]),
    "",
    `Usage: ${usageOf(topic)}`,
    ...details,
  ];
  return `${[...lines, ...(flags.length === 0 ? [] : ["", "Flags:", ...flags])].join("\n")}\n`;
}

/** Returns an example as it is typed in the REPL, which has no pipes, no stdin and no flags for the connection. */
function atPrompt(example: string): string[] {
  const needsShell = /[|<>$&;]| (-[ec]?|--user|--endpoints|--config|--timeout)( |$)/.test(example);
  return needsShell || !example.startsWith("kvraft ") || example.length > columnsMax
    ? []
    : [example.slice("kvraft ".length)];
}

/** The output of `help` in the REPL. With the line before and after it, it fits a terminal of 24 lines. */
export function promptOverview(): string {
  return [
    ...helpList([
      ["put greeting hello", "Store a value; --ttl 30s makes it expire"],
      ["get greeting", "Print a value"],
      ["list app/", "List the keys with a prefix, or all keys"],
      ["delete greeting", "Delete a key"],
      ["increment visits", "Add 1 to a number"],
      ["edit greeting", "Change a value in your editor"],
      ["watch greeting", "Print each change, until Ctrl-C"],
      ["history greeting", "Show the earlier values, with their revisions"],
      ["undo 12", "Take back the change of that revision"],
      ["status", "Show the state of each server"],
      ["exit", "Leave the REPL, like Ctrl-D"],
    ]),
    "",
    'Quote a value that has spaces: put greeting "hello, world"',
    "Tab completes, Ctrl-R searches the history, and Ctrl-C ends the running command.",
    "",
    "Help for one command:            help <command>",
    "All commands, quotes and flags:  help --all",
    "",
  ].join("\n");
}

function flagTable(flags: readonly Flag[]): string[] {
  return helpList(flagRows(flags));
}

/** Returns the syntax, such as `-h, --help`, and the summary of each flag that is not hidden. */
export function flagRows(flags: readonly Flag[]): [spelling: string, summary: string][] {
  return flags
    .filter(({ isHidden }) => !isHidden)
    .map((flag) => [
      `${flag.short === undefined ? "    " : `-${flag.short}, `}--${flag.name}${valueText(flag)}`,
      flag.summary,
    ]);
}

function valueText({ value, optionalValue }: Flag): string {
  if (value !== undefined) return ` ${value}`;
  return optionalValue === undefined ? "" : `[=${optionalValue}]`;
}

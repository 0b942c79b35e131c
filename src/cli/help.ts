import { findTopic, globalFlags, isGroup, usageOf } from "./args.ts";
import type { Command, CommandGroup, Flag, Settings } from "./context.ts";
import { exitStatus } from "./exit-status.ts";
import { helpList } from "./output/columns.ts";
import { jsonLine } from "./output/output.ts";

export const helpCommand: Command = {
  name: "help",
  summary: "Show help for kvraft or for a command",
  usage: "[command]",
  argumentsMin: 0,
  argumentsMax: 2,
  flags: [],
  examples: ["kvraft help", "kvraft help put", "kvraft help member", "kvraft help member add"],
  run: async (context, { positionals: words, settings }, groups) => {
    const commands = groups.flatMap((group) => group.commands);
    const topic = words.length === 0 ? undefined : findTopic(words, commands);
    context.stdout.write(helpOn(topic, groups, settings.format));
    return exitStatus.done;
  },
};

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
    ...group.flatMap(({ examples }) => examples.slice(0, 1).map((example) => `  ${example}`)),
    "",
    `Help for one command: kvraft help ${first} <command>`,
    "",
  ].join("\n");
}

function commandTable(commands: readonly Command[]): string[] {
  return helpList(commands.map((command) => [usageOf(command), command.summary]));
}

/** The list of commands, with the title of each group above it. */
function groupTables(groups: readonly CommandGroup[]): string[] {
  const rows = commandTable(groups.flatMap(({ commands }) => commands));
  return groups.flatMap(({ title, commands }) => ["", `${title}:`, ...rows.splice(0, commands.length)]);
}

export const endpointsHelp = [
  "Without --endpoints, kvraft takes the servers from the first of these that exists: the file of --config, the variable",
  "KVRAFT_ENDPOINTS, ./kvraft.client.yml, ~/.config/kvraft/client.yml, and 127.0.0.1:5001 to 5003.",
];

export const exitStatusHelp = [
  "  0  done",
  "  1  the answer is no (for example: key not found), or a server stopped because of a fault",
  "  2  wrong arguments, configuration, file or data folder",
  "  3  no server accepted the request; nothing was changed",
  "  4  the server refused the request",
  "  5  the outcome is unknown: the request may have been carried out, or may still be; or it was carried out, but its",
  "     output was lost, because stdout took no more data",
];

/** The text of `kvraft help`. */
export function generalHelp(groups: readonly CommandGroup[]): string {
  return [
    "kvraft, a replicated key-value database",
    "",
    "Usage: kvraft <command> [arguments] [flags]",
    ...groupTables(groups),
    "",
    "Flags of every command:",
    ...flagTable(globalFlags),
    "",
    ...endpointsHelp,
    "",
    "Examples:",
    "  kvraft dev                   start three servers on this machine and open a prompt",
    "  kvraft put greeting hello    store the value hello under the key greeting",
    "  kvraft get greeting          print the value",
    "  kvraft list                  print all keys and values",
    "",
    "Exit status:",
    ...exitStatusHelp,
    "",
    "Help for one command: kvraft help <command>",
    "",
  ].join("\n");
}

/** The text of `kvraft help <command>` and `kvraft <command> --help`. */
function commandHelp(command: Command): string {
  const flags = flagTable(command.flags);
  return [
    command.summary,
    "",
    `Usage: kvraft ${usageOf(command)}`,
    ...(command.aliases === undefined
      ? []
      : [`Also:  ${command.aliases.map((name) => `kvraft ${name}`).join(", ")}`]),
    ...(command.details === undefined ? [] : ["", command.details]),
    ...(flags.length === 0 ? [] : ["", "Flags:", ...flags]),
    "",
    "Examples:",
    ...command.examples.map((example) => `  ${example}`),
    "",
    "Flags of every command: kvraft help",
    "",
  ].join("\n");
}

/**
 * Returns the output of `help` at the interactive prompt: a list of commands, or the details of one. It omits the
 * examples, which use shell syntax.
 */
export function promptHelp(topic: Command | readonly Command[]): string {
  if (isGroup(topic)) return `${commandTable(topic).join("\n")}\n`;
  const flags = flagTable(topic.flags);
  const details = topic.details === undefined ? [] : ["", topic.details];
  const lines = [topic.summary, "", `Usage: ${usageOf(topic)}`, ...details];
  return `${[...lines, ...(flags.length === 0 ? [] : ["", "Flags:", ...flags])].join("\n")}\n`;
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

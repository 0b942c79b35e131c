import { programVersion } from "../../env/program-version.ts";
import { globalFlags, usageOf } from "../args.ts";
import type { Command, CommandGroup, Flag } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { endpointsHelp, exitStatusHelp, flagRows } from "./help.ts";

export const manCommand: Command = {
  name: "man",
  foreignNames: ["manual", "docs"],
  summary: "Print the manual page, as input for man",
  usage: "",
  argumentsMin: 0,
  argumentsMax: 0,
  flags: [],
  isShellOnly: true,
  examples: ["kvraft man | man -l -", "kvraft man > ~/.local/share/man/man1/kvraft.1"],
  run: async ({ stdout, stderr }, _, groups) => {
    stdout.write(manualPage(groups));
    if (stdout.isTerminal) stderr.write("\nTo read this page, run: kvraft man | man -l -\n");
    return exitStatus.done;
  },
};

function manualPage(groups: readonly CommandGroup[]): string {
  return [
    `.TH KVRAFT 1 "" "kvraft ${programVersion()}"`,
    // Turn off hyphenation and justification. An inserted hyphen would look like part of a flag or a path.
    ".nh",
    ".ad l",
    ".SH NAME",
    "kvraft \\- a replicated key-value database",
    ".SH SYNOPSIS",
    ".B kvraft",
    "<command> [arguments] [flags]",
    ".SH OPTIONS",
    ...flagList(globalFlags),
    ...paragraphs(endpointsHelp),
    ...groups.flatMap(({ title, commands }) => [`.SH ${title.toUpperCase()}`, ...commands.flatMap(section)]),
    ".SH EXIT STATUS",
    ...paragraphs(exitStatusHelp),
    "",
  ].join("\n");
}

function section(command: Command): string[] {
  return [
    `.SS ${roff(`kvraft ${usageOf(command)}`)}`,
    roff(`${command.summary}.`),
    ...paragraphs(command.details?.split("\n") ?? []),
    ...flagList(command.flags),
    ".PP",
    "Examples:",
    ".RS",
    ...command.examples.flatMap((line) => [roff(line), ".br"]),
    ".RE",
  ];
}

function flagList(flags: readonly Flag[]): string[] {
  return flagRows(flags).flatMap(([name, summary]) => [".TP", `.B ${roff(name)}`, roff(summary)]);
}

/**
 * Converts help text to roff, the markup of man pages. A line indented by two spaces is a list item: a term, two spaces,
 * and a description. Lines that are indented further continue the description.
 */
function paragraphs(lines: readonly string[]): string[] {
  let state: "between" | "text" | "item" = "between";
  return lines.flatMap((line) => {
    const before = state;
    const item = /^ {2}(\S.*?) {2,}(.+)/.exec(line);
    if (before === "item" && line.startsWith("   ")) return [roff(line)];
    state = item !== null ? "item" : /^\S/.test(line) ? "text" : "between";
    if (item !== null) return [".TP", roff(item[1]!), roff(item[2]!)];
    if (state === "text") return before === "text" ? [roff(line)] : [".PP", roff(line)];
    if (before === "item" && line !== "") return [".PP", roff(line)];
    return line === "" ? [] : [`.RS ${line.search(/\S/)}`, roff(line), ".RE"];
  });
}

const escapes: Readonly<Record<string, string>> = {
  "\\": "\\e",
  "-": "\\-",
  "'": "\\(aq",
  '"': "\\(dq",
  "`": "\\(ga",
  "~": "\\(ti",
  "^": "\\(ha",
};

/**
 * Escapes a line for roff, the format of man pages. Characters such as `-` and `'` then appear unchanged, so a command that
 * is copied from the manual still works in a shell.
 */
function roff(text: string): string {
  return [...text.trim()]
    .map((character) => escapes[character] ?? character)
    .join("")
    .replace(/^\./, "\\&.");
}

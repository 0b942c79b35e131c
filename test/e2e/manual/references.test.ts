import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { Glob } from "bun";
import { globalFlags, usageOf } from "../../../src/cli/args.ts";
import { etcdFlags } from "../../../src/cli/etcd/flag-table.ts";
import { groups } from "../../../src/cli/main/commands.ts";
import { endpointsHelp, exitStatusHelp, flagRows } from "../../../src/cli/manual/help.ts";
import { everyOption } from "../../../src/config/every-option.ts";
import { statuses } from "../../../src/wire/result-status.ts";
import { settingsReference } from "./setting-pages.ts";

// Goal: the pages of docs/reference say what the code says. `make references` writes them.

const read = (path: string) => readFileSync(path, "utf8");
const block = (language: string, text: string) => `\`\`\`${language}\n${text.trimEnd()}\n\`\`\``;
const cell = (text: string) => text.replaceAll("|", "\\|");
const table = (head: string[], rows: string[][]) =>
  [head, head.map(() => "---"), ...rows].map((row) => `| ${row.map(cell).join(" | ")} |`).join("\n");
const flagTable = (flags) =>
  table(
    ["flag", "meaning"],
    flagRows(flags).map(([name, text]) => [`\`${name.trim()}\``, text]),
  );

function commands(): string[] {
  return [
    "## Flags of all commands",
    flagTable(globalFlags),
    block("text", [...endpointsHelp, "", ...exitStatusHelp].join("\n")),
    ...groups.flatMap(({ title, commands }) => [
      `## ${title}`,
      ...commands.flatMap((command) => [
        `### ${command.name}`,
        `\`kvraft ${usageOf(command)}\`: ${command.summary}.`,
        ...(command.details ? [block("text", command.details)] : []),
        ...(command.flags.length > 0 ? [flagTable(command.flags)] : []),
        block("sh", command.examples.join("\n")),
      ]),
    ]),
  ];
}

function settings(): string[] {
  return [...settingsReference(), "## A client's file", block("yaml", read("config/client.yml"))];
}

/** The declarations of what the package exports, of their bases and of their options. */
function library(): string[] {
  const declarations = new Map<string, string>();
  const pattern =
    /^(?:\/\*\*(?:(?!\*\/)[\s\S])*\*\/\n)?(?:export )?(?:declare )?(?:abstract )?(?:class|interface|type|const|function) (\w+).*(?:\n[ }\])].*)*/gm;
  const files = [...new Glob("dist/library/client/**/*.d.ts").scanSync(".")]
    .filter((file) => !file.includes("/level/"))
    .sort();
  for (const file of [
    ...files,
    "dist/library/wire/key-record.d.ts",
    "dist/library/api/status.d.ts",
    "dist/library/lib/standby-status.d.ts",
    "dist/library/wire/reports/activity-report.d.ts",
  ])
    for (const [text, name] of read(file).matchAll(pattern))
      if (!declarations.has(name!))
        declarations.set(
          name!,
          text.replace(/^ +#private;\n/m, "").replace(/^(export )?declare |^export /m, ""),
        );
  // A reader wants the fields of a report, and not the table of parsers that declares them.
  for (const [name, text] of declarations)
    declarations.set(
      name,
      text.replace(/ extends Shape<typeof (\w+)> \{\n\}/, (_, table) =>
        declarations
          .get(table)!
          .replace(/^const \w+:|;$/g, "")
          .replace(
            /^( +)(\w+): (?:import\(.*?\)\.)?(Optional|Present)<(.*)>;$/gm,
            (_, indent, field, kind, type) =>
              `${indent}readonly ${field}${kind === "Optional" ? "?" : ""}: ${type};`,
          ),
      ),
    );
  const entry = read("dist/library/client/kv-client.d.ts");
  const exported = [...entry.matchAll(/^export (?:(?:type )?\{([^}]*)\}|(?:declare )?\w+ (\w+))/gm)];
  const names = new Set([
    "makeKVClient",
    "KVClient",
    "KeyClient",
    ...exported.flatMap((match) => (match[1] ?? match[2]!).match(/\w+/g)!),
  ]);
  for (const name of names)
    for (const [more] of declarations
      .get(name)
      ?.matchAll(/(?<=extends )\w+|\b[A-Z]\w*Options\b|\bGiven\w+|\b\w+Transaction\b/g) ?? [])
      names.add(more);
  return [...names]
    .filter((name) => declarations.has(name))
    .flatMap((name) => [`## ${name}`, block("ts", declarations.get(name)!)]);
}

/** The rows of the lists of codes in the comments of a source file. */
function codesIn(path: string): string[][] {
  const items = read(path).matchAll(/^ \* - ((?:`[A-Z]\w+`,? ?)+):? +(.*(?:\n \* {3,}.*)*)/gm);
  return Array.from(items, ([, codes, text]) => [codes!.trim(), text!.replaceAll(/\n \* +/g, " ")]);
}

function errors(): string[] {
  const ofServers = codesIn("src/wire/result-status.ts");
  expect(ofServers.map(([code]) => code).sort()).toEqual(
    statuses
      .slice(1)
      .map((status) => `\`${status}\``)
      .sort(),
  );
  return [
    "## KVError: codes of the servers",
    table(["code", "meaning"], ofServers),
    "## KVError: codes of the client",
    table(["code", "meaning"], codesIn("src/client/kv-error.ts")),
    "## KvraftError",
    table(["code", "meaning"], codesIn("src/lib/error.ts")),
  ];
}

function flagsOfEtcd(): string[] {
  const sections = {
    translated: ["Translated", "settings"],
    "without effect": ["Without effect", "why"],
    refused: ["Refused", "remedy"],
  };
  return [
    "What [`kvraft etcd`](../etcd.md) does with each flag of etcd 3.5 to 3.7. [Settings](settings.md) explains the settings.",
    ...Object.entries(sections).flatMap(([fate, [title, column]]) => {
      const byNote = Map.groupBy(
        [...etcdFlags].filter(([, flag]) => flag.fate === fate),
        ([, { note }]) => note,
      );
      const rows = [...byNote].map(([note, flags]) => [
        flags.map(([name]) => `\`--${name}\``).join(", "),
        note,
      ]);
      return [`## ${title}`, table(["flags", column], rows)];
    }),
  ];
}

test.each([
  ["etcd-flags", "All flags of etcd", flagsOfEtcd],
  ["commands", "All commands", commands],
  ["settings", "All settings", settings],
  ["library", "All methods and options of the client library", library],
  ["errors", "All error codes", errors],
])("docs/reference/%s.md is current; if not, run make references", (name, title, parts) => {
  const path = `docs/reference/${name}.md`;
  const page = `${[`# ${title}`, "<!-- Written by `make references`. -->", ...parts()].join("\n\n")}\n`;
  if (process.env["UPDATE"] === "1") writeFileSync(path, page);
  expect(read(path)).toBe(page);
});

test("config/every-option.yml is current; if not, run make references", () => {
  if (process.env["UPDATE"] === "1") writeFileSync("config/every-option.yml", everyOption());
  expect(read("config/every-option.yml")).toBe(everyOption());
});

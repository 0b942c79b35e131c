/** The formats of `export --nested`, in which each prefix of keys is a mapping. Its keys are neighbours, so both stream. */

import { type Bytes, equalBytes, fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { compactJson } from "../../protocols/json/value-bytes.ts";
import { jsonText } from "../output/output.ts";
import { type ExportFormat, exportFormats, yamlSafe, yamlString, yamlValue } from "./export-formats.ts";

const levelsMax = 200;
const changedNumber =
  "--nested writes a number that parsers will change: they read 3.10 as 3.1, and round long ids; " +
  "without --nested, every value stays text";

/** Whether a value is written without quotes. Importing that must give the same bytes, so a list must be compact. */
export function isTypedLeaf(text: string): boolean {
  if (/^(true|false|null|\{\}|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?)$/.test(text)) return true;
  if (!text.startsWith("[")) return false;
  try {
    const bytes = toUtf8(text);
    return Array.isArray(JSON.parse(text)) && equalBytes(compactJson(bytes), bytes);
  } catch {
    return false;
  }
}

export const nestedFormats: ReadonlyMap<string, ExportFormat> = new Map(
  Object.entries<ExportFormat>({
    json: {
      problemOf: problemIn("json"),
      warningsOf,
      entryOf(key, value, previous) {
        const { names, shared } = pathOf(key, previous);
        const text = fromUtf8Strict(value)!;
        const members = names.map((name, at) => `\n${indent(at + 1)}${jsonText(name)}: `).slice(shared);
        const before = previous === undefined ? "{" : `${closing(previous, shared + 1)},`;
        return before + members.join("{") + (isTypedLeaf(text) ? text : jsonText(text));
      },
      endOf: (last) => (last === undefined ? "{}\n" : `${closing(last, 0)}\n`),
    },
    yaml: {
      problemOf: problemIn("yaml"),
      warningsOf,
      entryOf(key, value, previous) {
        const { names, shared } = pathOf(key, previous);
        const text = fromUtf8Strict(value) ?? "";
        const members = names.map((name, at) => `${indent(at)}${yamlString(name)}:`).slice(shared);
        return `${members.join("\n")} ${isTypedLeaf(text) ? yamlSafe(text) : yamlValue(value)}\n`;
      },
      endOf: (last) => (last === undefined ? "{}\n" : ""),
    },
  }),
);

function warningsOf(value: Bytes): string[] {
  const text = fromUtf8Strict(value) ?? "";
  const tokens = isTypedLeaf(text) ? text.replaceAll(/\\./g, "").matchAll(/"[^"]*"|(-?\d[\d.eE+-]*)/g) : [];
  for (const [, number] of tokens)
    if (number !== undefined && changesAsNumber(number)) return [changedNumber];
  return [];
}

/** Whether a reader that keeps a double would print other digits. It may print a small fraction with an exponent. */
function changesAsNumber(text: string): boolean {
  return String(Number(text)) !== text && !/^-?0\.0{6,300}(\d{0,14}[1-9])$/.test(text);
}

function problemIn(flatFormat: string): ExportFormat["problemOf"] {
  return (key, value) => {
    const names = key.split("/");
    if (names.length > levelsMax) return `it has more than ${levelsMax} levels`;
    const longest = names.reduce((a, b) => (yamlString(a).length < yamlString(b).length ? b : a));
    return exportFormats.get(flatFormat)!.problemOf(longest, value);
  };
}

/** `shared` counts the parents that the previous key has opened already. */
function pathOf(key: string, previous = ""): { names: string[]; shared: number } {
  const [names, parents] = [key.split("/"), previous.split("/").slice(0, -1)];
  return { names, shared: names.findIndex((name, at) => at === names.length - 1 || name !== parents[at]) };
}

/** Returns the closing braces of the JSON objects around `key`, except for the outermost `kept` ones. */
function closing(key: string, kept: number): string {
  const braces = key.split("/").map((_, at) => `\n${indent(at)}}`);
  return braces.slice(kept).reverse().join("");
}

function indent(level: number): string {
  return "  ".repeat(level);
}

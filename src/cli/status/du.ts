import type { Space, Usage } from "../../client/kv-client.ts";
import { roundedSize } from "../../lib/text.ts";
import { usageJson } from "../../protocols/json/reports.ts";
import { spaceOf, usageDepthMax } from "../../wire/reports/usage-page.ts";
import { defineCommand, usageError } from "../args.ts";
import type { Encoding } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { numberFlag } from "../kv/range-flags.ts";
import { decodeArgument, jsonLine, keysText } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { withBriefClient } from "../with-client.ts";
import { figureLines, nameCell } from "./figure-table.ts";

const terminalPrefixesMax = 20;
const keysShown = 10;

export const duCommand = defineCommand({
  name: "du",
  summary: "Show which prefixes and keys take the space",
  usage: "[prefix]",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [{ name: "depth", value: "N", summary: "list N levels of prefixes (default: 1)" }],
  details: [
    "LIVE is the size of the present keys and values. HISTORY is that of older versions and deleted keys, which kvraft",
    "compact discards. A prefix includes the longer ones. A terminal gets the 20 largest prefixes, and a pipe 1000.",
    "A level ends with /, or with : in a key without / (the setting keySeparators). (other keys) are in no row above.",
    "Only keys that the user may read count. The server reads no large values, and goes on answering.",
  ].join("\n"),
  examples: ["kvraft du", "kvraft du /registry/ --depth 2", "kvraft du -o json"],
  run: async (context, call): Promise<number> => {
    const { encoding, format } = call.settings;
    const prefix = decodeArgument(call.positionals[0] ?? "", encoding, "prefix");
    const depth = numberFlag(call, "depth", duCommand, 0) ?? 1;
    if (depth > usageDepthMax)
      throw usageError(`--depth is ${depth}, must be at most ${usageDepthMax}`, duCommand);
    return withBriefClient(context, call.settings, async (client) => {
      const line = new ProgressLine(context.stderr);
      const onProgress = (sum: Space): void =>
        line.show(() => `measuring: ${keysText(sum.keys)}, ${roundedSize(spaceOf(sum))}`);
      const usage = await untilInterrupted(context, (signal) =>
        client.usage({ prefix, depth, onProgress, signal }),
      ).finally(() => line.clear());
      const rowsMax = context.stdout.isTerminal ? terminalPrefixesMax : undefined;
      context.stdout.write(
        format === "json"
          ? jsonLine(usageJson(usage, encoding))
          : textOf(usage, prefix.length, encoding, rowsMax),
      );
      return exitStatus.done;
    });
  },
});

function textOf(usage: Usage, prefixBytes: number, encoding: Encoding, rowsMax: number | undefined): string {
  const titles = ["TOTAL", "LIVE", "HISTORY"];
  const sizes = (space: Space): string[] =>
    [spaceOf(space), space.liveBytes, space.historyBytes].map(roundedSize);
  const rows = [...usage.prefixes, ...usage.otherPrefixes].sort((a, b) => spaceOf(b) - spaceOf(a));
  const shown = rows.slice(0, rowsMax);
  const omitted = usage.omittedPrefixes + usage.omittedOtherPrefixes + rows.length - shown.length;
  const rest = restOf(usage, shown, prefixBytes);
  const keys = usage.largestKeys
    .slice(0, keysShown)
    .map((row) => [
      ...sizes(row),
      nameCell(row.key, encoding, "(empty key)") + (row.keys === 0 ? " (deleted)" : ""),
    ]);
  return [
    ...figureLines([
      [...titles, "KEYS", "PREFIX"],
      ...shown.map((row) => [...sizes(row), `${row.keys}`, nameCell(row.prefix, encoding, "")]),
      ...(shown.length > 0 && spaceOf(rest) > 0 ? [[...sizes(rest), `${rest.keys}`, "(other keys)"]] : []),
      [...sizes(usage), `${usage.keys}`, omitted === 0 ? "(total)" : `(total, with ${omitted} more)`],
    ]),
    ...(keys.length === 0 ? [] : ["", ...figureLines([[...titles, "LARGEST KEYS"], ...keys])]),
    "",
    `The server's files take ${roundedSize(usage.diskBytes)}, with the log and space that is not freed yet.\n`,
  ].join("\n");
}

/** Returns the space that none of the prefixes in `rows` covers. First-level prefixes already include the deeper ones. */
function restOf(total: Space, rows: Usage["prefixes"], prefixBytes: number): Space {
  const firstLevel = rows.filter(
    ({ prefix }) => prefix.indexOf(prefix.at(-1)!, Math.max(1, prefixBytes)) === prefix.length - 1,
  );
  const left = (field: keyof Space): number =>
    firstLevel.reduce((rest, row) => rest - row[field], total[field]);
  return { keys: left("keys"), liveBytes: left("liveBytes"), historyBytes: left("historyBytes") };
}

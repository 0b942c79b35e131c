import { rangeAfter } from "../../client/arguments/given-range.ts";
import { PrefixScan } from "../../client/reads/prefix-scan.ts";
import type { ScannedRecord } from "../../client/reads/scanned-record.ts";
import { type Bytes, compareBytes, emptyBytes, toUtf8 } from "../../lib/bytes.ts";
import { prefixAtDepth } from "../../lib/key-separators.ts";
import { type KeyRange, rangeOfPrefix, rangeWithin } from "../../wire/key-range.ts";
import { defineCommand, usageError } from "../args.ts";
import type { CallOf } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { type LineWriter, writeLines } from "../output/line-writer.ts";
import { decodeArgument, jsonLine } from "../output/output.ts";
import {
  bytesFlag,
  limitFlag,
  numberFlag,
  rangeFlags,
  rangeOfFlags,
  rangeOptions,
  revisionFlag,
} from "./range-flags.ts";
import { printRecord, writeKey, writeUnquoted } from "./record-lines.ts";
import { staleDetails, staleFlag, withRange } from "./stale-flag.ts";

export const listCommand = defineCommand({
  name: "list",
  aliases: ["ls"],
  foreignNames: ["keys", "scan", "range", "find", "dir", "all", "show", "count", "dbsize", "tree"],
  summary: "Print keys and their values, in the order of the keys",
  usage: "[prefix]",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    ...rangeFlags,
    {
      name: "after",
      value: "KEY",
      summary: "continue a list after this key, also with --reverse",
      takesBytes: true,
    },
    { name: "keys", summary: "print only the keys" },
    { name: "null", short: "0", summary: "end each key and value with a zero byte, and quote nothing" },
    { name: "count", summary: "print only how many keys there are" },
    { name: "depth", value: "N", summary: "print N levels, and only the prefixes of the keys below them" },
    {
      name: "separator",
      value: "TEXT",
      summary: "what ends a level for --depth (default: /)",
      takesBytes: true,
    },
    { name: "reverse", summary: "begin with the last key" },
    limitFlag,
    revisionFlag,
    staleFlag,
  ],
  details: [
    "Prints one line for each key: the key, a tab, and the value. Without a prefix, prints all keys. The list shows the",
    "database at one moment, also when it is long and the data changes meanwhile.",
    "",
    "A key or a value is printed in quotes, with escapes such as \\n and \\xff, if it is not UTF-8 text, has control",
    "characters, or begins with a quote. With -o json, each line is one object, as kvraft get -o json prints it.",
    "",
    "For xargs -0 and read -d '', use -0. It ends with status 2 at a key or a value that has a zero byte; use --hex then.",
    "",
    'With --depth, a longer prefix is a line without a value, or {"prefix":"user/"}. The keys below it are not read.',
    "",
    ...staleDetails,
  ].join("\n"),
  examples: [
    "kvraft list",
    "kvraft list user/ --keys --limit 10",
    "kvraft list user/ --limit 10 --after user/ada",
    "kvraft list --start 2026-01 --end 2026-02 --reverse",
    "kvraft list user/ --count",
    "kvraft list --depth 1",
    "kvraft list user/ --keys -0 | xargs -0 -r kvraft delete --",
    "kvraft list --stale user/",
    "kvraft list -o json > all.jsonl",
  ],
  run: async (context, call): Promise<number> => {
    const wanted = optionsOf(call);
    const prefixRule = prefixRuleOf(call);
    if (!call.flags.has("count"))
      return withRange(context, call, listCommand, wanted, async (client, options) => {
        const { settings } = call;
        const ending = call.flags.has("null") ? "zero" : "line";
        const print = (lines: LineWriter, key: Bytes, record?: ScannedRecord): void => {
          // With -0, a prefix gets an empty value, so that the fields stay in pairs.
          if (ending === "zero")
            writeUnquoted(lines, options.keysOnly ? [key] : [key, record?.value ?? emptyBytes], settings);
          else if (record === undefined) writeKey(lines, key, settings, "prefix");
          else if (options.keysOnly) writeKey(lines, key, settings);
          else printRecord(lines, key, record, settings);
        };
        const count =
          prefixRule === undefined
            ? await writeLines(
                context.stdout,
                client.scan(options),
                (lines, record) => print(lines, record.key, record),
                ending,
              )
            : await writeLines(
                context.stdout,
                new PrefixScan(client, options, prefixRule),
                (lines, { record, prefix }) =>
                  prefix === undefined ? print(lines, record.key, record) : print(lines, prefix),
                ending,
              );
        if (count === 0 && context.stderr.isTerminal && prefixOf(call)?.at(-1) === "*".charCodeAt(0))
          context.stderr.write("no keys: list takes a prefix, not a pattern; leave out the *\n");
        return exitStatus.done;
      });
    return withRange(context, call, listCommand, wanted, async (client, options) => {
      const { keysOnly: _keysOnly, reverse: _reverse, ...range } = options;
      const count = await client.count(range);
      context.stdout.write(call.settings.format === "json" ? jsonLine({ count }) : `${count}\n`);
      return exitStatus.done;
    });
  },
});

type ListCall = CallOf<typeof listCommand>;

function prefixOf(call: ListCall): Bytes | undefined {
  const [text] = call.positionals;
  if (text === undefined) return bytesFlag(call, "prefix");
  if (call.flags.has("prefix"))
    throw usageError("list found two prefixes, an argument and --prefix; give only one", listCommand);
  return decodeArgument(text, call.settings.encoding, "prefix");
}

function prefixRuleOf(call: ListCall): ((key: Bytes) => Bytes | undefined) | undefined {
  const depth = numberFlag(call, "depth", listCommand);
  if (depth === undefined && call.flags.has("separator"))
    throw usageError("--separator divides the keys for --depth; add --depth 1", listCommand);
  const separator = bytesFlag(call, "separator") ?? toUtf8("/");
  if (separator.length === 0) throw usageError("--separator is empty; give one such as :", listCommand);
  const prefixBytes = prefixOf(call)?.length ?? 0;
  return depth === undefined ? undefined : (key) => prefixAtDepth(key, prefixBytes, separator, depth);
}

function listedRangeOf(call: ListCall): KeyRange {
  const range = rangeOfFlags(call, listCommand, prefixOf(call));
  const [after, isReverse] = [bytesFlag(call, "after"), call.flags.has("reverse")];
  if (after === undefined) return range;
  // This would match no key, and usually comes from an unset shell variable.
  if (isReverse && after.length === 0)
    throw usageError("--after is empty; leave it out to begin with the last key", listCommand);
  const { start, end } = rangeAfter(range, after, isReverse);
  // With --depth, the line of a prefix stands for all keys below it.
  const printed = isReverse ? undefined : prefixRuleOf(call)?.(after);
  if (printed === undefined) return rangeWithin(undefined, start, end);
  const next = rangeOfPrefix(printed).end;
  return next === undefined
    ? { start, end: start }
    : rangeWithin(undefined, compareBytes(next, start) > 0 ? next : start, end);
}

function optionsOf(call: ListCall) {
  const { flags } = call;
  const useless = (["keys", "reverse", "limit", "depth", "null"] as const).find((name) => flags.has(name));
  if (flags.has("count") && useless !== undefined)
    throw usageError(`--count prints only a number; leave out --${useless}`, listCommand);
  if (flags.has("null") && call.settings.format === "json")
    throw usageError("-0 and -o json cannot be used together", listCommand);
  const limit = numberFlag(call, "limit", listCommand);
  const revision = numberFlag(call, "revision", listCommand);
  return {
    ...rangeOptions(listedRangeOf(call)),
    keysOnly: flags.has("keys"),
    reverse: flags.has("reverse"),
    ...(limit === undefined ? {} : { limit }),
    ...(revision === undefined ? {} : { revision }),
  };
}

import { usageError } from "../args.ts";
import type { Call, Command } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { writeLines } from "../output/line-writer.ts";
import { decodeArgument, jsonLine } from "../output/output.ts";
import { withClient } from "../with-client.ts";
import {
  limitFlag,
  numberFlag,
  rangeFlags,
  rangeOfFlags,
  rangeOptions,
  revisionFlag,
} from "./range-flags.ts";
import { printRecord, writeKey } from "./record-lines.ts";

export const listCommand: Command = {
  name: "list",
  foreignNames: ["ls", "keys", "scan", "range", "find", "dir", "all", "show", "count", "dbsize", "tree"],
  summary: "Print keys and their values, in the order of the keys",
  usage: "[prefix]",
  argumentsMin: 0,
  argumentsMax: 1,
  takesBytes: true,
  keyArguments: 1,
  flags: [
    ...rangeFlags,
    { name: "keys", summary: "print only the keys" },
    { name: "count", summary: "print only how many keys there are" },
    { name: "reverse", summary: "begin with the last key" },
    limitFlag,
    revisionFlag,
  ],
  details: [
    "Prints one line for each key: the key, a tab, and the value. Without a prefix, prints all keys. The list shows the",
    "database at one moment, also when it is long and the data changes meanwhile.",
    "",
    "A key or a value is printed in quotes, with escapes such as \\n and \\xff, if it is not UTF-8 text, has control",
    "characters, or begins with a quote. With -o json, each line is one object, as kvraft get -o json prints it.",
  ].join("\n"),
  examples: [
    "kvraft list",
    "kvraft list user/ --keys --limit 10",
    "kvraft list --start 2026-01 --end 2026-02 --reverse",
    "kvraft list user/ --count",
    "kvraft list -o json > all.jsonl",
  ],
  run: async (context, call) => {
    const options = optionsOf(call);
    if (!call.flags.has("count"))
      return withClient(context, call.settings, async (client) => {
        const { settings } = call;
        const records = client.scan(options);
        await writeLines(context.stdout, records, (lines, record) =>
          options.keysOnly
            ? writeKey(lines, record.key, settings)
            : printRecord(lines, record.key, record, settings),
        );
        return exitStatus.done;
      });
    return withClient(context, call.settings, async (client) => {
      const { keysOnly: _keysOnly, reverse: _reverse, ...range } = options;
      const count = await client.count(range);
      context.stdout.write(call.settings.format === "json" ? jsonLine({ count }) : `${count}\n`);
      return exitStatus.done;
    });
  },
};

function optionsOf(call: Call) {
  const { flags, settings, positionals } = call;
  const [text] = positionals;
  if (text !== undefined && flags.has("prefix"))
    throw usageError("list found two prefixes, an argument and --prefix; give only one", listCommand);
  const useless = ["keys", "reverse", "limit"].find((name) => flags.has(name));
  if (flags.has("count") && useless !== undefined)
    throw usageError(`--count prints only a number; leave out --${useless}`, listCommand);
  const prefix = text === undefined ? undefined : decodeArgument(text, settings.encoding, "prefix");
  const limit = numberFlag(call, "limit", listCommand);
  const revision = numberFlag(call, "revision", listCommand);
  return {
    ...rangeOptions(rangeOfFlags(call, listCommand, prefix)),
    keysOnly: flags.has("keys"),
    reverse: flags.has("reverse"),
    ...(limit === undefined ? {} : { limit }),
    ...(revision === undefined ? {} : { revision }),
  };
}

import type { Scan, ScannedRecord } from "../../client/kv-client.ts";
import { fromUtf8Strict, toUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { abridged } from "../../lib/text.ts";
import { usageError } from "../args.ts";
import type { Call, Command, Context, Output, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { type LineWriter, writeLines } from "../output/line-writer.ts";
import { tellWarning } from "../output/messages.ts";
import { NewFile } from "../output/new-file.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { quoteWord } from "../prompt/quoting.ts";
import { withClient } from "../with-client.ts";
import { type ExportFormat, exportFormats } from "./export-formats.ts";
import {
  bytesFlag,
  numberFlag,
  rangeFlags,
  rangeOfFlags,
  rangeOptions,
  revisionFlag,
} from "./range-flags.ts";
import { printRecord } from "./record-lines.ts";

export const exportCommand: Command = {
  name: "export",
  foreignNames: ["dump", "unload", "extract"],
  summary: "Write keys and values as lines of JSON, or as a .env, JSON or YAML file",
  usage: "[file]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [
    ...rangeFlags,
    revisionFlag,
    { name: "format", value: "NAME", summary: "env, json, yaml, or kvraft for lines of JSON (default)" },
    { name: "strip-prefix", summary: "write the keys without the P of --prefix" },
  ],
  details: [
    "Writes one JSON object for each key into a new file, or to stdout. kvraft import reads them, in this or another",
    "cluster. Any bytes are kept: keys and values that are not UTF-8 text are in keyBase64 and valueBase64. All keys are",
    "from the same moment.",
    "",
    "The formats env, json and yaml are for other programs, and have only keys and values. json and yaml are one object",
    "with a text for each key. env has lines NAME='value', which a shell can source. If the format cannot hold a key or",
    "its value, the command names the key, writes nothing, and ends with status 2.",
    "",
    "An existing file is not overwritten, and the new file gets its name when it is complete. Ctrl-C leaves no file. An",
    "export has no old values, and import gives the keys new revisions. For a complete backup use kvraft snapshot save.",
  ].join("\n"),
  examples: [
    "kvraft export all.jsonl",
    "kvraft export --prefix user/ users.jsonl",
    "kvraft export | gzip > all.jsonl.gz",
    "kvraft export --prefix app/ --strip-prefix --format env app.env",
  ],
  run: async (context, call) => {
    const [path] = call.positionals;
    if (path === "") throw usageError('export found "", wanted the name of a file', exportCommand);
    const revision = numberFlag(call, "revision", exportCommand);
    const options = {
      ...rangeOptions(rangeOfFlags(call, exportCommand)),
      ...(revision === undefined ? {} : { revision }),
    };
    const layout = { format: formatOf(context, call), strippedBytes: strippedBytesOf(call) };
    const settings: Settings = { ...call.settings, format: "json" };
    return withClient(context, settings, async (client) => {
      const scan = (output: Pick<Output, "send">) =>
        write(context, client.scan(options), layout, settings, output);
      if (path === undefined || path === "-") {
        await scan(context.stdout);
        return exitStatus.done;
      }
      const file = new NewFile(path);
      try {
        const exported = await untilInterrupted(context, () => scan(file));
        file.finish();
        context.stdout.write(
          call.settings.format === "json"
            ? jsonLine({ file: path, exported })
            : `exported ${keysText(exported)}\n`,
        );
        return exitStatus.done;
      } finally {
        file.close();
      }
    });
  },
};

interface Layout {
  /** Undefined for kvraft's own lines. */
  readonly format: ExportFormat | undefined;
  /** So many bytes are left out at the start of each key. */
  readonly strippedBytes: number;
}

function formatOf(
  context: Context,
  { flags, positionals: [path = ""], settings }: Call,
): ExportFormat | undefined {
  const name = flags.get("format")?.toString().toLowerCase();
  const ending = /\.(env|json|ya?ml|csv|tsv|properties)$/i.exec(path)?.[0];
  if (name === undefined && ending !== undefined)
    tellWarning(
      context,
      `the file gets lines of JSON, although it ends with ${ending}; give --format env, json, yaml or kvraft`,
    );
  if (name === undefined || name === "kvraft") return undefined;
  if (!exportFormats.has(name))
    throw usageError(`--format is ${JSON.stringify(name)}, must be env, json, yaml or kvraft`, exportCommand);
  if (settings.encoding !== "bytes")
    throw usageError(`--format ${name} writes text; leave out --${settings.encoding}`, exportCommand);
  return exportFormats.get(name);
}

function strippedBytesOf(call: Call): number {
  if (!call.flags.has("strip-prefix")) return 0;
  const prefix = bytesFlag(call, "prefix");
  if (prefix === undefined) throw usageError("--strip-prefix needs --prefix P", exportCommand);
  return prefix.length;
}

async function write(
  context: Context,
  records: Scan<ScannedRecord>,
  { format, strippedBytes }: Layout,
  settings: Settings,
  output: Pick<Output, "send">,
): Promise<number> {
  if (format === undefined)
    return writeRecords(context, records, output, (lines, record) =>
      printRecord(lines, record.key.subarray(strippedBytes), record, settings),
    );
  // A first pass over the same revision finds a refusal, so that a pipe does not get half a file.
  let left = await checkedCount(context, records, format, strippedBytes);
  const [first, last] = format.frame(left);
  if (first !== undefined) await output.send(toUtf8(`${first}\n`));
  const count = await writeRecords(context, records, output, (lines, { key, value }) =>
    lines.text(format.entryOf(fromUtf8Strict(key.subarray(strippedBytes))!, value, --left === 0)),
  );
  if (last !== undefined) await output.send(toUtf8(`${last}\n`));
  return count;
}

/** Returns the number of records. Throws at the first that the format cannot hold. */
async function checkedCount(
  context: Context,
  records: Scan<ScannedRecord>,
  format: ExportFormat,
  strippedBytes: number,
): Promise<number> {
  let [count, expiring] = [0, 0];
  for await (const { key, value, lease, expires } of records) {
    const name = fromUtf8Strict(key.subarray(strippedBytes));
    const problem = name === undefined ? "it is not UTF-8 text" : format.problemOf(name, value);
    if (problem !== undefined)
      throw new KvraftError(
        "INVALID_ARGUMENT",
        `Cannot export the key ${abridged(quoteWord(key), 200)} in this format: ${problem}; --format kvraft holds any key`,
      );
    count++;
    if ((lease ?? expires) !== undefined) expiring++;
  }
  if (expiring > 0)
    tellWarning(context, `this format leaves out the lease or the time to live of ${keysText(expiring)}`);
  return count;
}

async function writeRecords(
  context: Context,
  records: Scan<ScannedRecord>,
  output: Pick<Output, "send">,
  writeRecord: (lines: LineWriter, record: ScannedRecord) => void,
): Promise<number> {
  const progress = new ProgressLine(context.stderr);
  let count = 0;
  const isShown = !context.stdout.isTerminal || output !== context.stdout;
  try {
    return await writeLines(output, records, (lines, record) => {
      writeRecord(lines, record);
      if (++count % progressKeys === 0 && isShown) progress.show(() => `exporting: ${count} keys`);
    });
  } finally {
    progress.clear();
  }
}

/** An export refreshes its progress line at most once per this many keys, to avoid reading the clock for every key. */
const progressKeys = 1000;

import type { KeyRecord } from "../../client/kv-client.ts";
import { nodeZlib } from "../../env/node-modules.ts";
import { type Bytes, emptyBytes } from "../../lib/bytes.ts";
import { defineCommand, usageError } from "../args.ts";
import type { CallOf, Client, Context, Output, Settings } from "../context.ts";
import { exitStatus } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { writeLines } from "../output/line-writer.ts";
import { tellProblem, tellWarning, warnOfCompressedName } from "../output/messages.ts";
import { NewFile } from "../output/new-file.ts";
import { jsonLine, keysText } from "../output/output.ts";
import { ProgressLine } from "../output/progress-line.ts";
import { backupFlags, wantedBackupOf, withBackupKeys } from "../snapshot/backup-keys.ts";
import { pointFlag } from "../snapshot/point-flag.ts";
import { withClient } from "../with-client.ts";
import { checkDocument, type DocumentLayout, writeDocument } from "./export-document.ts";
import { type ExportFormat, exportFormats } from "./export-formats.ts";
import { nestedFormats } from "./nested-formats.ts";
import {
  bytesFlag,
  numberFlag,
  rangeFlags,
  rangeOfFlags,
  rangeOptions,
  revisionFlag,
} from "./range-flags.ts";
import { printRecord } from "./record-lines.ts";
import { staleDetails, staleFlag, withRange } from "./stale-flag.ts";

export const exportCommand = defineCommand({
  name: "export",
  foreignNames: ["dump", "unload", "extract"],
  summary: "Write keys as lines of JSON, or as a .env, JSON or YAML file",
  usage: "[file]",
  argumentsMin: 0,
  argumentsMax: 1,
  flags: [
    ...rangeFlags,
    revisionFlag,
    staleFlag,
    {
      name: "format",
      value: "NAME",
      summary: "env, dotenv, json, yaml, or kvraft for lines of JSON (default)",
    },
    { name: "strip-prefix", summary: "write the keys without the P of --prefix" },
    { name: "env-names", summary: "write db/max-conn as DB_MAX_CONN" },
    {
      name: "nested",
      summary: "for json and yaml: write each prefix as a mapping, and numbers without quotes",
    },
    { name: "fail-if-empty", summary: "without keys, write nothing and end with status 1" },
    ...backupFlags,
    pointFlag,
  ],
  details: [
    "Writes one JSON object for each key into a new file, or to stdout. kvraft import reads them, in this or another",
    "cluster. Any bytes are kept: keys and values that are not UTF-8 text are in keyBase64 and valueBase64. All keys are",
    "from the same moment. A file whose name ends with .gz is compressed.",
    "",
    "The other formats are for other applications, and have only keys and values. json and yaml are one object with a text",
    "for each key. env has lines NAME='value' for a shell, and dotenv has such lines for Node.js, Bun, dotenv and",
    "python-dotenv. If the format cannot hold a key or its value, the command names the key, writes nothing, and ends with",
    "status 2.",
    "",
    ...staleDetails,
    "",
    "With --backup, the keys come from a backup, and no server is needed. A directory or a prefix means its latest state,",
    "and --to chooses another point in time of a continuous backup.",
    "",
    "Only its owner may read the new file (mode 0600).",
    "An existing file is not overwritten, and the new file gets its name when it is complete. Ctrl-C leaves no file. An",
    "export has no old values, and import gives the keys new revisions. For a complete backup use kvraft snapshot save.",
  ].join("\n"),
  examples: [
    "kvraft export all.jsonl",
    "kvraft export --prefix user/ users.jsonl",
    "kvraft export --stale rescued.jsonl",
    "kvraft export all.jsonl.gz",
    "kvraft export --prefix app/ --strip-prefix --format env app.env",
    "kvraft export --prefix app/ --strip-prefix --format dotenv --env-names --fail-if-empty .env",
    "kvraft export --prefix app/ --strip-prefix --format yaml --nested",
    "kvraft export --prefix app/ --backup backups --to 2h",
  ],
  run: async (context, call): Promise<number> => {
    const [path] = call.positionals;
    if (path === "") throw usageError('export found "", wanted the name of a file', exportCommand);
    if (path?.endsWith("/"))
      throw usageError(
        `export found ${JSON.stringify(path)}, wanted the name of a file; did you mean "export --prefix ${path}"?`,
        exportCommand,
      );
    const revision = numberFlag(call, "revision", exportCommand);
    const range = rangeOfFlags(call, exportCommand);
    const backup = wantedBackupOf(context, call, exportCommand);
    if (call.flags.has(backup === undefined ? "to" : "revision"))
      throw usageError("--to is for --backup, and --revision for the servers", exportCommand);
    if (backup !== undefined && call.flags.has("stale"))
      throw usageError("--stale cannot be used with --backup", exportCommand);
    const layout = layoutOf(context, call);
    const exportAll = async (records: Records, file: NewFile | undefined): Promise<number> => {
      const output = file === undefined ? context.stdout : await outputTo(file, path!);
      const run = () => write(context, call, records, layout, output);
      const exported = await (file === undefined ? run() : untilInterrupted(context, run));
      if (exported === 0 && call.flags.has("fail-if-empty")) {
        tellProblem(
          context,
          "ErrNoKey",
          "kvraft: Cannot export: there are no keys; check --prefix and the servers",
        );
        return exitStatus.negative;
      }
      if (file === undefined) return exitStatus.done;
      file.finish();
      context.stdout.write(
        call.settings.format === "json"
          ? jsonLine({ file: path, exported })
          : `exported ${keysText(exported)}\n`,
      );
      return exitStatus.done;
    };
    const options = { ...rangeOptions(range), ...(revision && { revision }) };
    const use = async (records: Records): Promise<number> => {
      const file = path === undefined || path === "-" ? undefined : new NewFile(path);
      return exportAll(records, file).finally(() => file?.close());
    };
    const scan = (client: Client, wanted: typeof options) => use(client.scan(wanted));
    return backup === undefined
      ? withRange(context, call, exportCommand, options, scan, withClient)
      : withBackupKeys(context, backup, range, (_, records) => use(records));
  },
});

type ExportCall = CallOf<typeof exportCommand>;

/** The records to export. They can be iterated several times, with the same result. */
type Records = AsyncIterable<KeyRecord & { readonly key: Bytes }>;

/** The format is undefined for kvraft's own lines. */
type Layout = Omit<DocumentLayout, "format"> & { readonly format: ExportFormat | undefined };

function layoutOf(context: Context, call: ExportCall): Layout {
  const { flags, settings } = call;
  const name = flags.get("format")?.toString().toLowerCase() ?? "kvraft";
  const names = flags.has("nested") ? "nested" : flags.has("env-names") ? "variables" : "keys";
  const format = (names === "nested" ? nestedFormats : exportFormats).get(name);
  const refusal = (problem: string) => usageError(problem, exportCommand);
  if (name !== "kvraft" && !exportFormats.has(name))
    throw refusal(`--format is ${JSON.stringify(name)}, must be env, dotenv, json, yaml or kvraft`);
  if (names === "nested" && flags.has("env-names"))
    throw refusal("--nested and --env-names contradict each other");
  if (format === undefined && names !== "keys")
    throw refusal(
      names === "nested"
        ? "--nested needs --format json or yaml"
        : "--env-names needs --format, such as env or dotenv",
    );
  if (format !== undefined && settings.encoding !== "bytes")
    throw refusal(`--format ${name} writes text; leave out --${settings.encoding}`);
  const path = (call.positionals[0] ?? "").replace(/\.gz$/i, "");
  warnOfCompressedName(context, path);
  const ending = /\.(env|json|ya?ml|csv|tsv|properties)$/i.exec(path)?.[0];
  if (!flags.has("format") && ending !== undefined)
    tellWarning(
      context,
      `the file gets lines of JSON, although it ends with ${ending}; give --format env, dotenv, json, yaml or kvraft`,
    );
  return { format, names, strippedBytes: strippedBytesOf(call) };
}

/** A name with `.gz` gets gzip. Its members may follow each other (RFC 1952), so each piece is compressed by itself. */
async function outputTo(file: NewFile, path: string): Promise<Pick<Output, "send">> {
  if (!/\.gz$/i.test(path)) return file;
  const { gzipSync } = nodeZlib();
  const send = (data: Bytes): Promise<boolean> => file.send(gzipSync(data));
  // An export without keys must be valid gzip, too.
  await send(emptyBytes);
  return { send };
}

function strippedBytesOf(call: ExportCall): number {
  if (!call.flags.has("strip-prefix")) return 0;
  const prefix = bytesFlag(call, "prefix");
  if (prefix === undefined) throw usageError("--strip-prefix needs --prefix P", exportCommand);
  return prefix.length;
}

/** Returns the number of keys. */
async function write(
  context: Context,
  call: ExportCall,
  records: Records,
  { format, ...layout }: Layout,
  output: Pick<Output, "send">,
): Promise<number> {
  const progress = new ProgressLine(context.stderr);
  const isShown = !context.stdout.isTerminal || output !== context.stdout;
  let written = 0;
  const onKey = (): void => {
    if (++written % progressKeys === 0 && isShown) progress.show(() => `exporting: ${written} keys`);
  };
  try {
    if (format === undefined) {
      const settings: Settings = { ...call.settings, format: "json" };
      return await writeLines(output, records, (lines, record) => {
        printRecord(lines, record.key.subarray(layout.strippedBytes), record, settings);
        onKey();
      });
    }
    // A first pass over the same revision finds a refusal, so that a pipe does not get half a file.
    const count = await checkDocument(context, records, { format, ...layout });
    if (count > 0 || !call.flags.has("fail-if-empty"))
      await writeDocument(records, { format, ...layout }, output, onKey);
    return count;
  } finally {
    progress.clear();
  }
}

/** An export refreshes its progress line at most once per this many keys, to avoid reading the clock for every key. */
const progressKeys = 1000;

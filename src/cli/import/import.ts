import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError } from "../../lib/error.ts";
import { orUndefined } from "../../lib/or-undefined.ts";
import { abridged } from "../../lib/text.ts";
import { defineCommand, parsedFlag, usageError } from "../args.ts";
import type { Call, CallOf, Context, Settings } from "../context.ts";
import { exitStatus, exitStatusOf, failedOutcomeOf, Interruption } from "../exit-status.ts";
import { untilInterrupted } from "../interruption.ts";
import { bytesFlag, numberFlag } from "../kv/range-flags.ts";
import { tellError, tellWarning } from "../output/messages.ts";
import { encodeText, jsonField, jsonLine, keysText } from "../output/output.ts";
import { ProgressLine, percentOf } from "../output/progress-line.ts";
import { showBytes } from "../output/quoting.ts";
import { withClient } from "../with-client.ts";
import { namesDirectory } from "./directory-reader.ts";
import { entriesOf, isJsonLines } from "./entries.ts";
import { exclusionOf } from "./exclusion.ts";
import { chosen } from "./filter.ts";
import { ImportJob } from "./import-job.ts";
import { type Checks, checkedFirst } from "./read-ahead.ts";
import {
  type Allowance,
  allowances,
  formats,
  type ImportEntry,
  MalformedLine,
  plainName,
  Reading,
  type ReadingOptions,
} from "./reading.ts";
import { isKeyField, isValueField } from "./record.ts";
import { rememberedKeysMax } from "./repeated-keys.ts";
import { syncPrefix } from "./sync.ts";
import { directorySource, fileSource, tellSkipped } from "./sync-source.ts";
import { isTimeZone } from "./time.ts";

const shownKeysMax = 10;
const directoryFlags: readonly FlagName[] = [
  "sync",
  "prefix",
  "dry-run",
  "trim",
  "exclude",
  "allow",
  "strip-prefix",
  "no-strip-prefix",
];

export const importCommand = defineCommand({
  name: "import",
  foreignNames: ["load", "ingest", "bulk"],
  summary: "Store the keys of an export, or of JSON, YAML, CSV or .env",
  usage: "<file> | <directory> | -",
  argumentsMin: 1,
  argumentsMax: 1,
  flags: [
    { name: "format", value: "NAME", summary: `${formats.join(", ")} (default: by the content)` },
    { name: "prefix", value: "P", summary: "write P before each key", takesBytes: true },
    {
      name: "sync",
      summary: "make the keys of --prefix equal to the file or directory, and delete the others",
    },
    {
      name: "dry-run",
      summary: "store nothing; print the format and the first keys, or what --sync would do",
    },
    { name: "strip-prefix", summary: "for --sync: the keys of the source have P already, as in an export" },
    { name: "no-strip-prefix", summary: "for --sync: write P also before keys that begin with it" },
    {
      name: "exclude",
      value: "GLOB",
      isRepeatable: true,
      summary: "neither store nor delete these keys; may be repeated",
    },
    {
      name: "repeated",
      value: "first|last",
      summary: "which value to store if a key appears more than once",
    },
    {
      name: "ignore-field",
      value: "NAME",
      isRepeatable: true,
      summary: "leave out this field or column of each record; may be repeated",
      mayBeEmpty: true,
    },
    {
      name: "allow",
      value: "WHAT",
      isRepeatable: true,
      summary: `${allowances.join(", ")}; may be repeated`,
    },
    { name: "trim", summary: "remove the blanks and line breaks around each text" },
    { name: "nested", summary: "make a key such as db/host of each leaf of a JSON or YAML document" },
    { name: "from", value: "LINE", summary: "begin with this line, to continue an import that ended early" },
    { name: "header", summary: "the first row of a table of two columns is a header" },
    { name: "no-header", summary: "the first row of a table of two columns is a key and its value" },
    { name: "quotes", summary: "a TSV file has the quotes of CSV, as a spreadsheet writes them" },
    { name: "no-quotes", summary: "the quotes in a table are data, and each line is a row" },
    {
      name: "delimiter",
      value: "CHAR",
      summary: "what separates the columns of a table, such as ';' or tab",
    },
    {
      name: "encoding",
      value: "NAME",
      summary: "for a file that is not UTF-8, such as windows-1252",
    },
    { name: "time-zone", value: "ZONE", summary: "for times that name none, such as UTC or Europe/Berlin" },
    { name: "date-order", value: "dmy|mdy", summary: "for dates such as 03/04/2031" },
  ],
  details: [
    "Reads a file or, with -, stdin, also if it is packed with gzip. The formats:",
    "",
    '  kvraft      lines such as {"key":"a","value":"1"}, as kvraft export and kvraft list -o json write them',
    "  etcd        the output of etcdctl get -w json",
    "  consul      the output of consul kv export",
    "  json, yaml  a list of records with key and value, or an object that gives one key for each member",
    "  csv, tsv    a table with the headers key and value",
    "  env         lines such as NAME=value",
    "  properties  a file of Java, recognised by the ending .properties",
    "",
    "Numbers and objects are stored as their JSON text. Fields such as keyBase64 and valueHex hold any bytes. A key with",
    'the field ttl ("30s") or expires (a time) ends then. A key with a lease is left out, because it belongs to a running',
    "program; stderr tells the number.",
    "",
    "The import stops, and names the flag that decides, if a file can be read in two ways, if a field would be lost, or if",
    `a key appears with two values. Each key is compared with the first ${rememberedKeysMax} keys of the input.`,
    "",
    "A file of up to 16 MiB is validated first, so a malformed one stores nothing. A larger file, and JSON lines from",
    "stdin, are stored as they are read.",
    "",
    "An import overwrites the values of keys that exist. It can be repeated: the result is the same. When it ends early,",
    "also by Ctrl-C, stderr names the line from which --from continues.",
    "",
    "--sync writes only what differs, in one transaction, and leaves keys with a lease alone. The prefix must end with a",
    "separator, such as / or :. In a directory, each file is a key with its exact bytes. The files of git, editors and",
    "operating systems are skipped. An empty or doubtful source, an unreadable file and a link out of the directory are",
    "refused, and so is a file that git ignores. The present keys and the changes may be 10,000 together.",
    "",
    "Exit status:",
    "  0  all lines are stored",
    "  1  somebody changed the prefix during --sync, which has changed nothing",
    "  2  a line is corrupt or ambiguous; stderr names it, and the lines that are stored",
    "  4  a line is too large, or the cluster is full; stderr names the line, and the lines before it are stored.",
    "     Or --sync does not fit into one transaction",
    "  5  the import ended early, after some lines were stored",
  ].join("\n"),
  examples: [
    "kvraft import all.jsonl.gz",
    "kvraft import --dry-run --prefix app/ settings.csv",
    "etcdctl get '' --prefix -w json | kvraft import -",
    "kvraft import --from 40001 all.jsonl",
    "kvraft import settings/ --prefix app/ --sync --trim --exclude '*.md'",
    "kvraft import values.yaml --prefix app/ --sync --nested",
  ],
  run: async (context, call): Promise<number> => {
    if (call.flags.has("sync")) return sync(context, call);
    if (eitherFlag(call, "strip-prefix") !== undefined)
      throw usageError(
        "--strip-prefix and --no-strip-prefix are for --sync; leave out --prefix instead",
        importCommand,
      );
    if (namesDirectory(call.positionals[0]!))
      throw new KvraftError(
        "IO_ERROR",
        `Cannot read ${JSON.stringify(call.positionals[0])}: it is a directory, not an ordinary file; --sync reads ` +
          "a directory",
      );
    const reading = new Reading(optionsOf(call));
    const source = sourceOf(context, call);
    async function* entries(chunks: AsyncIterable<Bytes>, state = reading): AsyncGenerator<ImportEntry> {
      yield* chosen(await entriesOf(chunks, call.positionals[0]!, state), state);
    }
    const progress = new ProgressLine(context.stderr);
    const endProgress = () => {
      progress.clear();
      for (const warning of reading.warnings) tellWarning(context, warning);
    };
    if (call.flags.has("dry-run")) {
      const show = (count: number) => progress.show(() => `reading: ${source.share()}${count} keys`);
      const found = await untilInterrupted(context, (signal) =>
        survey(entries(source.chunks()), show, signal),
      ).finally(endProgress);
      tellSkipped(context, found.skipped);
      context.stdout.write(surveyText(reading.format ?? "kvraft", found, call.settings));
      return exitStatus.done;
    }
    return withClient(context, call.settings, async (client, { timeoutMs }) => {
      const job = new ImportJob(client, timeoutMs, reading.options.from);
      try {
        const show = () => progress.show(() => `importing: ${source.share()}${job.keys} keys`);
        await untilInterrupted(context, (signal) => {
          const checks: Checks = {
            isJsonLines: (chunks) => isJsonLines(chunks, call.positionals[0]!, reading.options),
            check: (whole) => survey(entries(paced(whole), new Reading(reading.options)), () => {}, signal),
          };
          return job.run(entries(source.chunks(checks)), show);
        }).finally(endProgress);
      } catch (error) {
        return tellFailure(context, job, reading.options.from, error);
      }
      tellSkipped(context, job.skipped);
      const imported = job.keys;
      context.stdout.write(
        call.settings.format === "json" ? jsonLine({ imported }) : `imported ${keysText(imported)}\n`,
      );
      return exitStatus.done;
    });
  },
});

type ImportCall = CallOf<typeof importCommand>;
type FlagName = Parameters<ImportCall["flags"]["has"]>[0];

async function sync(context: Context, call: ImportCall): Promise<number> {
  const { prefix, ...reading } = optionsOf(call);
  const [path] = call.positionals as [string];
  if (prefix === undefined) throw usageError("--sync needs --prefix P, such as --prefix app/", importCommand);
  if (call.flags.has("from"))
    throw usageError("--sync needs the whole source; leave out --from", importCommand);
  const useless = [...call.flags].find(([name]) => !directoryFlags.some((each) => each === name))?.[0];
  if (useless !== undefined && namesDirectory(path))
    throw usageError(
      `The files of a directory are stored as they are; leave out --${useless}`,
      importCommand,
    );
  const options = { ...reading, prefix, hasPrefix: eitherFlag(call, "strip-prefix") };
  const source = namesDirectory(path)
    ? await directorySource(context, path, options)
    : await fileSource(context, sourceOf(context, call).chunks(), path, options);
  return syncPrefix(context, call, options, source);
}

/** Returns true for --NAME, false for --no-NAME, and undefined without both. */
function eitherFlag({ flags }: ImportCall, name: "header" | "quotes" | "strip-prefix"): boolean | undefined {
  const [isOn, isOff] = [flags.has(name), flags.has(`no-${name}`)];
  if (isOn && isOff) throw usageError(`--${name} and --no-${name} contradict each other`, importCommand);
  return isOn || isOff ? isOn : undefined;
}

function optionsOf(call: ImportCall): ReadingOptions {
  const flag = <T>(name: FlagName, wanted: string, read: (text: string) => T | undefined): T | undefined =>
    parsedFlag(call, name, importCommand, wanted, read);
  const [prefix, globs] = [bytesFlag(call, "prefix"), call.repeated?.get("exclude")];
  const odd = globs?.find((glob) => /^(!|$)/.test(glob));
  if (odd !== undefined)
    throw usageError(
      `--exclude is ${JSON.stringify(odd)}, must be a glob such as '*.md', without ! first`,
      importCommand,
    );
  const ignored = call.repeated?.get("ignore-field") ?? [];
  if (ignored.some((name) => isKeyField(name) || isValueField(name)))
    throw usageError("--ignore-field cannot leave out the key or the value", importCommand);
  return {
    ignoredFields: ignored.length === 0 ? undefined : new Set(ignored.map(plainName)),
    allowed: call.repeated?.get("allow")?.map(allowanceOf),
    repeated: flag("repeated", "first or last", (text) =>
      text === "first" || text === "last" ? text : undefined,
    ),
    hasQuotes: eitherFlag(call, "quotes"),
    from: numberFlag(call, "from", importCommand) ?? 1,
    prefix,
    isExcluded: globs && exclusionOf(globs, prefix === undefined ? "" : fromUtf8(prefix)),
    trims: call.flags.has("trim"),
    isNested: call.flags.has("nested"),
    hasHeader: eitherFlag(call, "header"),
    format: flag("format", `one of ${formats.join(", ")}`, (text) =>
      formats.find((name) => name === text.toLowerCase().replace(/^dotenv$/, "env")),
    ),
    delimiter: flag("delimiter", "one character other than a quote, or tab", (text) =>
      text === "tab" || text === "\\t" ? "\t" : /^[^"\r\n]$/u.exec(text)?.[0],
    ),
    encoding: flag("encoding", "an encoding such as windows-1252 or shift_jis", encodingOf),
    timeZone: flag("time-zone", "a zone such as UTC, +01:00 or Europe/Berlin", (text) =>
      isTimeZone(text) ? text : undefined,
    ),
    dateOrder: flag("date-order", "dmy or mdy", (text) =>
      text === "dmy" || text === "mdy" ? text : undefined,
    ),
  };
}

function allowanceOf(text: string): Allowance {
  const found = allowances.find((name) => name === text);
  if (found !== undefined) return found;
  throw usageError(
    `--allow is ${JSON.stringify(text)}, must be one of ${allowances.join(", ")}`,
    importCommand,
  );
}

function encodingOf(name: string): string | undefined {
  return orUndefined(() => new TextDecoder(name as "utf-8").encoding);
}

interface Source {
  chunks(checks?: Checks): AsyncIterable<Bytes>;
  /** Returns the percentage read so far, for the progress line, such as "41%, ". Empty when the input's size is unknown. */
  share(): string;
}

function sourceOf(context: Context, { positionals }: Call): Source {
  const [path] = positionals as [string];
  const file = path === "-" ? undefined : context.openFile(path);
  if (file === undefined && path !== "-")
    throw new KvraftError("NOT_FOUND", `Cannot read ${JSON.stringify(path)}: there is no such file`);
  const total = file?.bytes ?? 0;
  let done = 0;
  return {
    async *chunks(checks) {
      const read = file === undefined ? context.stdin.chunks() : paced(file.chunks);
      for await (const chunk of checks === undefined
        ? read
        : paced(checkedFirst(read, total === 0, checks))) {
        done += chunk.length;
        yield chunk;
      }
    },
    share: () => (total === 0 ? "" : `${percentOf({ done, total })}, `),
  };
}

/** Yields to the event loop after each chunk, so that server replies and signals are handled. */
async function* paced(chunks: Iterable<Bytes> | AsyncIterable<Bytes>): AsyncGenerator<Bytes> {
  for await (const chunk of chunks) {
    yield chunk;
    await new Promise((resume) => setImmediate(resume));
  }
}

interface Survey {
  count: number;
  skipped: number;
  readonly firstKeys: Bytes[];
}

/** Reads the whole file, so that a dry run finds every mistake in it. */
async function survey(
  entries: AsyncIterable<ImportEntry>,
  show: (count: number) => void,
  signal: AbortSignal,
): Promise<Survey> {
  const found: Survey = { count: 0, skipped: 0, firstKeys: [] };
  for await (const entry of entries) {
    if (signal.aborted) break;
    const { key, hasLease, isRepeated } = entry.read();
    if (isRepeated) continue;
    if (hasLease) found.skipped++;
    else if (++found.count <= shownKeysMax) found.firstKeys.push(key);
    else if (found.count % 1000 === 0) show(found.count);
  }
  return found;
}

function surveyText(
  format: string,
  { count, firstKeys }: Survey,
  { format: output, encoding }: Settings,
): string {
  if (output === "json")
    return jsonLine({ format, count, first: firstKeys.map((key) => jsonField("key", key, encoding)) });
  const shown = firstKeys.map((key) =>
    abridged(encoding === "bytes" ? showBytes(key) : encodeText(key, encoding), 200),
  );
  const lines = [...shown, ...(count > shown.length ? ["..."] : [])].map((line) => `  ${line}\n`);
  return `format: ${format}\nwould import ${keysText(count)}\n${lines.join("")}`;
}

/**
 * Stops a failed import, and returns the exit status. Prints the error, and tells the user at which line to resume with
 * --from.
 */
async function tellFailure(context: Context, job: ImportJob, from: number, error: unknown): Promise<number> {
  const hasStored = await job.stop();
  const isTold = error instanceof MalformedLine || error instanceof Interruption;
  if (!hasStored && !isTold) throw error;
  const stored = job.nextLine === from ? "" : `the lines before line ${job.nextLine} are stored; `;
  // The note for a failure within the first line. Keys may be stored even then, as a whole JSON document can be one line.
  const atStart = `\nkvraft: ${hasStored ? "some keys are stored; the import can be repeated" : "nothing is stored"}`;
  tellError(
    context,
    error,
    job.nextLine === 1 && error instanceof MalformedLine
      ? atStart
      : `\nkvraft: ${stored}continue with --from ${job.nextLine}`,
  );
  // After a failure such as a lost connection, exit with the status `unknown`. The error itself may map to the status
  // `notDone` ("nothing was changed"), but that would be wrong here: some lines are already stored.
  const isExact = isTold || error instanceof KvraftError || failedOutcomeOf(error) === "refused";
  return isExact ? exitStatusOf(error) : exitStatus.unknown;
}

/** Unpacks and decodes a file, recognises its format, and hands it to the reader of that format. */

import { pipeline, Readable } from "node:stream";
import { type Bytes, fromUtf8 } from "../../lib/bytes.ts";
import { KvraftError, messageOf } from "../../lib/error.ts";
import { beginsLikeToml, tomlTable } from "../../lib/saved-text.ts";
import { abridged } from "../../lib/text.ts";
import { decoded, Peeked } from "../input.ts";
import { assignment, envEntries } from "./env-reader.ts";
import { jsonEntries, jsonLines } from "./json-reader.ts";
import { propertiesEntries } from "./properties-reader.ts";
import { type Format, type ImportEntry, MalformedLine, Reading, type ReadingOptions } from "./reading.ts";
import { isKeyField, isValueField } from "./record.ts";
import { namedHeader } from "./table-layout.ts";
import { tableEntries } from "./table-reader.ts";
import { yamlEntries } from "./yaml-reader.ts";

/** The format must show within this many bytes. */
const headBytes = 64 * 1024;

/** The magic numbers of files that people mistake for an export, each with the advice for the error message. */
const otherFiles: readonly [RegExp, string][] = [
  [/^(504b0304|d0cf11e0)/, "it is a spreadsheet or a ZIP archive; save it as CSV, or unpack it"],
  [/^(28b52ffd|fd377a58|425a683.314159)/, "only gzip is unpacked; unpack it into a pipe to kvraft import -"],
  [
    /^(53514c69746520666f726d6174|.{32}edda0ced)/,
    "it is a database or a backup; kvraft snapshot restore reads those of kvraft and etcd",
  ],
];

/** `name` is the name of the file. It counts only where the content fits several formats, or none. */
export async function entriesOf(
  chunks: AsyncIterable<Bytes>,
  name: string,
  reading: Reading,
): Promise<AsyncIterable<ImportEntry>> {
  const { options } = reading;
  const input = new Peeked(decoded(await unpacked(chunks), options.encoding));
  // Stop reading ahead at the first complete record, so that records from a slow pipe are stored as they arrive.
  await input.until((head) => head.length >= headBytes || (options.from === 1 && beginsWithRecord(head)));
  const head = textOf(input);
  const lines = head.split(/\r\n|\n|\r/);
  const read = () => formatEntries(input, head, lines, name, reading);
  const isToml =
    /\.toml(\.gz)?$/i.test(name) || (beginsLikeToml(head) && lines.some((line) => tomlTable.test(line)));
  return isToml ? namingToml(read) : read();
}

/** Simple TOML is also a `.env` file, and is read as one. So TOML is named only in the error. */
async function* namingToml(entries: () => AsyncIterable<ImportEntry>): AsyncGenerator<ImportEntry> {
  const named = (error: unknown): unknown => {
    if (error instanceof KvraftError && ["USAGE", "INVALID_ARGUMENT"].includes(error.code))
      error.message +=
        "; the file looks like TOML or INI, which kvraft does not read: convert it to JSON or YAML";
    return error;
  };
  try {
    for await (const entry of entries())
      yield {
        ...entry,
        read() {
          try {
            return entry.read();
          } catch (error) {
            throw named(error);
          }
        },
      };
  } catch (error) {
    throw named(error);
  }
}

function formatEntries(
  input: Peeked,
  head: string,
  lines: readonly string[],
  name: string,
  reading: Reading,
): AsyncIterable<ImportEntry> {
  const { options } = reading;
  const hasTableFlag = hasTableFlags(options);
  if (!hasTableFlag && !options.isNested && continuesInRecords(lines, options))
    return jsonLines(input.all(), reading);
  const format = options.format ?? recognised(head, lines, name, options);
  if (options.isNested && format !== "json" && format !== "yaml")
    throw new KvraftError("USAGE", `Cannot use --nested with the format ${format}; it is for json and yaml`);
  if (format !== "csv" && format !== "tsv" && hasTableFlag)
    throw new KvraftError(
      "USAGE",
      `Cannot use --header, --quotes, their opposites or --delimiter with the format ${format}; they are for tables`,
    );
  if (format === "csv" || format === "tsv")
    return head.trim() === "" && input.isWhole
      ? jsonLines(input.all(), reading)
      : tableEntries(input.all(), head, reading);
  if (format !== "yaml" && format !== "env" && format !== "properties")
    return jsonEntries(input.all(), reading);
  reading.format = format;
  if (format === "env")
    return envEntries(input.all(), reading, (options.format ?? formatOfName(name)) === "env");
  return (format === "yaml" ? yamlEntries : propertiesEntries)(input.all(), reading);
}

function hasTableFlags({ hasHeader, hasQuotes, delimiter }: ReadingOptions): boolean {
  return (hasHeader ?? hasQuotes ?? delimiter) !== undefined;
}

/** Reads up to the first entry. A malformed input counts as none of JSON lines, so its error is left to the next reader. */
export async function isJsonLines(
  chunks: AsyncIterable<Bytes>,
  name: string,
  options: ReadingOptions,
): Promise<boolean> {
  const reading = new Reading(options);
  try {
    const entries = await entriesOf(chunks, name, reading);
    // YAML has its first entry only after the whole input is parsed.
    if (reading.format !== "yaml") for await (const _ of entries) break;
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
  }
  return reading.isJsonLines;
}

function beginsWithRecord(head: Bytes): boolean {
  return isRecord(/^\s*\{[^\n]*\n/.exec(fromUtf8(head))?.[0] ?? "");
}

/** Returns the start of the file, if possible in whole lines. */
function textOf({ head, isWhole }: Peeked): string {
  const text = fromUtf8(head.subarray(0, headBytes));
  const end = Math.max(text.lastIndexOf("\n"), text.lastIndexOf("\r"));
  return (isWhole && head.length <= headBytes) || end <= 0 || text.slice(0, end).trim() === ""
    ? text
    : text.slice(0, end + 1);
}

async function unpacked(chunks: AsyncIterable<Bytes>): Promise<AsyncIterable<Bytes>> {
  const input = new Peeked(chunks);
  const start = (await input.until(({ length }) => length >= 20)).subarray(0, 20).toHex();
  const other = otherFiles.find(([pattern]) => pattern.test(start));
  if (other !== undefined) throw new KvraftError("INVALID_ARGUMENT", `Cannot import the file: ${other[1]}`);
  return start.startsWith("1f8b08") ? gunzipped(input.all()) : input.all();
}

async function* gunzipped(chunks: AsyncIterable<Bytes>): AsyncGenerator<Bytes> {
  const { createGunzip } = await import("node:zlib");
  try {
    yield* pipeline(
      Readable.from(chunks, { objectMode: false }),
      createGunzip({ chunkSize: headBytes }),
      () => {},
    );
  } catch (error) {
    if (error instanceof KvraftError) throw error;
    throw new KvraftError(
      "INVALID_ARGUMENT",
      `Cannot unpack the file: its gzip data is corrupt or cut off (${messageOf(error)})`,
    );
  }
}

function isRecord(line: string): boolean {
  try {
    const names = line.trimStart().startsWith("{") ? Object.keys(JSON.parse(line)) : [];
    return names.some(isKeyField) && names.some(isValueField);
  } catch {
    return false;
  }
}

/** Whether the input has one JSON record per line. Ignores the lines that --from skips, because they may be malformed. */
function continuesInRecords(lines: readonly string[], { from, format = "kvraft" }: ReadingOptions): boolean {
  if (!["kvraft", "etcd", "consul"].includes(format)) return false;
  if (from === 1) return isRecord(lines[0]!);
  const later = lines.slice(from - 1).filter((line) => line.trim() !== "");
  const [line = "", next = ""] =
    later.length > 0 ? later : lines.filter((line) => line.trim() !== "").slice(-1);
  return line.startsWith("{") && isRecord(line) && !/^\s*[,\]}]/.test(next);
}

function recognised(head: string, lines: readonly string[], name: string, options: ReadingOptions): Format {
  const named = formatOfName(name);
  const filled = lines.filter((line) => !/^\s*(#|$)/.test(line));
  if (filled.length === 0 && named !== undefined && named !== "csv") return named;
  const start = head.replaceAll(/^[^\S\r\n\u2028\u2029]*((\/\/|#).*|\/\*.*\*\/)/gm, "").trimStart();
  if (
    /^(\/\*|\{\s*("|\}|\/|$)|\[\s*(\{\s*("|\/|$)|[[\]]|$)|$)/.test(start) &&
    !(named === "yaml" && lines.some((line) => /^\s*#/.test(line)))
  )
    return "json";
  if (hasTableFlags(options)) return "csv";
  // Any text is a valid .properties file, so only the file name can select this format.
  if (named === "properties") return named;
  if (filled.length === 0) return "yaml";
  const fitting: Format[] = [];
  if (namedHeader(lines) !== undefined) fitting.push("csv");
  if (assignment.test(filled[0]!) && !/^sep=.$/i.test(filled[0]!.trim())) fitting.push("env");
  if (isYamlMember(filled[0]!) && filled.every(isYamlLine)) fitting.push("yaml");
  if (named !== undefined && (fitting.length === 0 || fitting.includes(named))) return named;
  // The rows of a table may begin like an assignment.
  if (named === "csv" && filled.every((line) => /[,;\t|]/.test(line))) return named;
  if (fitting.length === 1) return fitting[0]!;
  const line = lines.indexOf(filled[0]!) + 1;
  if (fitting.length > 1)
    throw new MalformedLine(
      line,
      `the file fits several formats; give ${fitting.map((each) => `--format ${each}`).join(" or ")}`,
    );
  if (/^(\{|\[\s*["\d{])/.test(start) || filled.some(isRecord)) return "json";
  // Only the parser of YAML can tell which line is wrong.
  if (isYamlMember(filled[0]!) && 2 * filled.filter(isYamlLine).length >= filled.length) return "yaml";
  if (filled.some((line) => /[,;\t|]/.test(line))) return "csv";
  throw new MalformedLine(
    line,
    `found ${JSON.stringify(abridged(filled[0]!))}, wanted JSON (etcdctl needs -w json), YAML, CSV, TSV or NAME=value`,
  );
}

function isYamlMember(line: string): boolean {
  return /^(-(\s|$)|---|%YAML|(\[\s*)?\{\s*[\w./-]+:\s|("[^"]*"|'[^']*'|[^,;\t"[{]+?):(\s|$))/.test(
    line.trimStart(),
  );
}

function isYamlLine(line: string): boolean {
  return /^([\s\]}]|\.\.\.)/.test(line) || isYamlMember(line);
}

export function formatOfName(name: string): Format | undefined {
  const plain = name.toLowerCase().replace(/\.gz$/, "");
  if (/\.(csv|tsv|tab)$/.test(plain)) return "csv";
  if (plain.endsWith(".properties")) return "properties";
  if (/\.ya?ml$/.test(plain)) return "yaml";
  if (/\.(json[lc]?|ndjson)$/.test(plain)) return "json";
  return /\.env(\.[\w-]+)?$/.test(plain) ? "env" : undefined;
}

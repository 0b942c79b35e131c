/** Reads CSV and TSV. */
import { isUtf8 } from "node:buffer";
import type { Bytes } from "../../lib/bytes.ts";
import { reportedCodeOf } from "../exit-status.ts";
import { inputBytesMax } from "../input.ts";
import {
  damaged,
  type ImportEntry,
  type ImportedPut,
  MalformedLine,
  notUtf8,
  type Reading,
} from "./reading.ts";
import { fieldNamed, importedPutOf, isKeyField, isValueField } from "./record.ts";
import { type CsvLayout, csvLayoutOf, csvOptionsOf } from "./table-layout.ts";

const lineEnds = /\r\n|\n|\r/g;

/** `head` is the start of the file. */
export async function* tableEntries(
  chunks: AsyncIterable<Bytes>,
  head: string,
  reading: Reading,
): AsyncGenerator<ImportEntry> {
  const lines = head.split(lineEnds);
  const layout = await csvLayoutOf(lines, reading);
  if (reading.options.format === undefined) reading.format = layout.delimiter === "\t" ? "tsv" : "csv";
  // TSV has no standard for quotes, so a quote at the start of a cell may be data.
  const mayLackQuotes = layout.delimiter === "\t" && reading.options.hasQuotes === undefined;
  // Where lines end with a line feed, a carriage return in quotes is data.
  const hasReturns = /^[^\n]*\r/.test(head);
  let isHeader = layout.hasHeader;
  reading.lineCount = layout.titleLines;
  for await (const { record: given, raw } of rowsOf(
    withoutLines(chunks, layout.titleLines),
    layout.delimiter,
    reading,
  )) {
    const line = reading.lineCount + 1;
    reading.lineCount += given.reduce((count, cell) => count + (cell.match(lineEnds)?.length ?? 0), 1);
    const doubt = mayLackQuotes ? doubtAboutQuotes(given, raw, layout) : undefined;
    if (doubt !== undefined && line >= reading.options.from) throw new MalformedLine(line, doubt);
    const row = hasReturns ? given.map((cell) => cell.replaceAll(lineEnds, "\n")) : given;
    if (row.every((cell) => cell === "") || (row.length === 1 && row[0]!.startsWith("#"))) continue;
    if (isHeader) isHeader = false;
    else if (
      layout.hasHeader &&
      layout.fields.every((field, at) => fieldNamed(field) === fieldNamed(row[at] ?? ""))
    )
      reading.warn(line, "left out, because it repeats the header");
    else
      yield {
        line,
        bytes: row.reduce((sum, { length }) => sum + length, 0),
        read: () => putOfRow(row, layout, reading),
      };
  }
}

function doubtAboutQuotes(row: readonly string[], raw: string, { hasHeader }: CsvLayout): string | undefined {
  if (row.some((cell) => cell.includes("\t") && /[\r\n]/.test(cell)))
    return (
      "a cell in quotes has line breaks and tabs, so it may have joined rows; give --no-quotes if each line is a row, " +
      "or --quotes if this is one cell"
    );
  if (hasHeader || !/(^|\t)"[^\t]*\\[nrtx"\\]/.test(raw)) return undefined;
  return (
    'a cell in quotes has an escape such as \\n, as "kvraft list" writes it; import the file of "kvraft export", or give ' +
    "--quotes or --no-quotes to store the backslash"
  );
}

function putOfRow(row: readonly string[], { fields, delimiter }: CsvLayout, reading: Reading): ImportedPut {
  const needed = fields.findLastIndex((field) => isKeyField(field) || isValueField(field)) + 1;
  const counts = `found ${row.length} ${row.length === 1 ? "column" : "columns"}, wanted ${fields.length}`;
  if (row.length < needed) throw damaged(counts);
  if (row.slice(fields.length).some((cell) => cell !== ""))
    throw damaged(`${counts}; write double quotes around a value with ${JSON.stringify(delimiter)}`);
  // An export has columns for several forms of a value, and fills one of them.
  const cells = fields.flatMap((field, at) => (row[at] ? [[field, row[at]] as const] : []));
  if (!cells.some(([field]) => isKeyField(field))) throw damaged("the key is empty");
  const hasValue = cells.some(([field]) => isValueField(field));
  return importedPutOf(Object.fromEntries(hasValue ? cells : [...cells, ["value", ""]]), reading);
}

interface Row {
  readonly record: string[];
  /** The text of the row, with its quotes. Only TSV has it. */
  readonly raw: string;
}

async function* rowsOf(
  chunks: AsyncIterable<Bytes>,
  delimiter: string,
  reading: Reading,
): AsyncGenerator<Row> {
  const { parse } = await import("csv-parse");
  const rows: Row[] = [];
  const parser = parse({
    ...csvOptionsOf(reading, delimiter),
    raw: delimiter === "\t",
    max_record_size: inputBytesMax / 2,
    // A stream would drop the rows that it holds when it meets an error.
    on_record: (row: string[] | Row) => void rows.push("raw" in row ? row : { record: row, raw: "" }),
  }).on("error", () => {});
  // The parser replaces bytes that are not UTF-8, as if the file had the replacement character.
  let [isText, tail]: [boolean, Bytes] = [true, new Uint8Array(0)];
  async function* parsed(write: (done: (error?: Error | null) => void) => void): AsyncGenerator<Row> {
    const error = await new Promise(write);
    for (const row of rows.splice(0)) {
      if (!isText && row.record.some((cell) => cell.includes("\ufffd")))
        throw new MalformedLine(reading.lineCount + 1, notUtf8);
      yield row;
    }
    if (error)
      throw new MalformedLine(reading.lineCount + 1, problems[reportedCodeOf(error) ?? ""] ?? strayQuote);
  }
  for await (const chunk of chunks) {
    const bytes = Buffer.concat([tail, chunk]);
    const cut = [0, 1, 2, 3].find((cut) => isUtf8(bytes.subarray(0, bytes.length - cut)));
    isText &&= cut !== undefined;
    tail = bytes.subarray(bytes.length - (cut ?? 0));
    yield* parsed((done) => parser.write(chunk, done));
  }
  isText &&= tail.length === 0;
  yield* parsed((done) => parser.end(done));
}

const strayQuote =
  'found more text after a closing quote; write quotes around the whole value, and each quote in it as "", ' +
  "or give --no-quotes if quotes are data";
const problems: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: 'the quote " is not closed; close it, or give --no-quotes if quotes are data',
  CSV_MAX_RECORD_SIZE: "the row is too long, or one of its quotes is not closed",
};

/** Drops the first lines unparsed, because a title may have a lone quote. */
async function* withoutLines(chunks: AsyncIterable<Bytes>, count: number): AsyncGenerator<Bytes> {
  let [left, isAfterReturn] = [count, false];
  for await (const chunk of chunks) {
    let at = 0;
    for (; at < chunk.length; at++) {
      const isSecondHalf = isAfterReturn && chunk[at] === 0x0a;
      isAfterReturn = left > 0 && chunk[at] === 0x0d;
      if (isSecondHalf) continue;
      if (left === 0) break;
      if (chunk[at] === 0x0a || chunk[at] === 0x0d) left--;
    }
    if (at < chunk.length) yield chunk.subarray(at);
  }
}

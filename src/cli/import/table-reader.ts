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
import { type CsvLayout, csvLayoutOf, csvOptions } from "./table-layout.ts";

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
  if (layout.delimiter === "\t" && !layout.hasHeader) {
    const at = lines.findIndex((line) => /(^|\t)"[^\t]*\\[nrtx"\\]/.test(line));
    if (at !== -1)
      reading.warn(
        at + 1,
        "escapes such as \\n are stored as they are written; use kvraft export, not kvraft list",
      );
  }
  // Where lines end with a line feed, a carriage return in quotes is data.
  const hasReturns = /^[^\n]*\r/.test(head);
  let isHeader = layout.hasHeader;
  reading.lineCount = layout.titleLines;
  for await (const given of rowsOf(withoutLines(chunks, layout.titleLines), layout.delimiter, reading)) {
    const line = reading.lineCount + 1;
    reading.lineCount += given.reduce((count, cell) => count + (cell.match(lineEnds)?.length ?? 0), 1);
    if (layout.delimiter === "\t" && reading.lineCount > line)
      reading.warn(
        line,
        'a cell in quotes spans several lines; if these are rows, write a value "a as """a"',
      );
    const row = hasReturns ? given.map((cell) => cell.replaceAll(lineEnds, "\n")) : given;
    if (row.every((cell) => cell === "") || (row.length === 1 && row[0]!.startsWith("#"))) continue;
    if (isHeader) isHeader = false;
    else if (layout.hasHeader && layout.fields.every((field, at) => field === fieldNamed(row[at] ?? "")))
      reading.warn(line, "left out, because it repeats the header");
    else
      yield {
        line,
        bytes: row.reduce((sum, { length }) => sum + length, 0),
        read: () => putOfRow(row, layout, reading, line),
      };
  }
}

function putOfRow(
  row: readonly string[],
  { fields, delimiter }: CsvLayout,
  reading: Reading,
  line: number,
): ImportedPut {
  const needed = fields.findLastIndex((field = "") => isKeyField(field) || isValueField(field)) + 1;
  const counts = `found ${row.length} ${row.length === 1 ? "column" : "columns"}, wanted ${fields.length}`;
  if (row.length < needed) throw damaged(counts);
  if (row.slice(fields.length).some((cell) => cell !== ""))
    throw damaged(`${counts}; write double quotes around a value with ${JSON.stringify(delimiter)}`);
  // An export has columns for several forms of a value, and fills one of them.
  const cells = fields.flatMap((field, at) =>
    field === undefined || !row[at] ? [] : [[field, row[at]] as const],
  );
  if (!cells.some(([field]) => isKeyField(field))) throw damaged("the key is empty");
  const hasValue = cells.some(([field]) => isValueField(field));
  return importedPutOf(Object.fromEntries(hasValue ? cells : [...cells, ["value", ""]]), reading, line);
}

async function* rowsOf(
  chunks: AsyncIterable<Bytes>,
  delimiter: string,
  reading: Reading,
): AsyncGenerator<string[]> {
  const { parse } = await import("csv-parse");
  const rows: string[][] = [];
  const parser = parse({
    ...csvOptions,
    delimiter,
    max_record_size: inputBytesMax / 2,
    // A stream would drop the rows that it holds when it meets an error.
    on_record: (row: string[]) => void rows.push(row),
  }).on("error", () => {});
  // The parser replaces bytes that are not UTF-8, as if the file had the replacement character.
  let [isText, tail]: [boolean, Bytes] = [true, new Uint8Array(0)];
  async function* parsed(write: (done: (error?: Error | null) => void) => void): AsyncGenerator<string[]> {
    const error = await new Promise(write);
    for (const row of rows.splice(0)) {
      if (!isText && row.some((cell) => cell.includes("\ufffd")))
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
  'found more text after a closing quote; write quotes around the whole value, and each quote in it as ""';
const problems: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: 'the quote " is not closed',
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

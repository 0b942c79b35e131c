/** Finds the delimiter, the header and the columns of a table in its first lines. */
import type { Options } from "csv-parse";
import { MalformedLine, type Reading } from "./reading.ts";
import { fieldNamed, isKeyField, isValueField } from "./record.ts";

export interface CsvLayout {
  readonly delimiter: string;
  /** The lines above the header, or above the first row if there is none. */
  readonly titleLines: number;
  readonly hasHeader: boolean;
  /** The field of each column, or else its header. A column without a header has its number, from 1. */
  readonly fields: readonly string[];
}

const delimiters = [",", ";", "\t", "|"];
const titleLinesMax = 50;

export function csvOptionsOf({ options }: Reading, delimiter: string): Options {
  return {
    delimiter,
    quote: options.hasQuotes === false ? false : '"',
    record_delimiter: ["\r\n", "\n", "\r"],
    relax_column_count: true,
    relax_quotes: true,
    trim: true,
  };
}

/** Returns the first row that names the columns `key` and `value`. */
export function namedHeader(lines: readonly string[], given?: string): CsvLayout | undefined {
  for (const [titleLines, line] of lines.slice(0, titleLinesMax).entries())
    for (const delimiter of given === undefined ? delimiters : [given]) {
      const names = line.split(delimiter).map((name) => name.trim().replace(/^"(.*)"$/, "$1"));
      if (names.some(isKeyField) && names.some(isValueField))
        return { delimiter, titleLines, hasHeader: true, fields: names.map(fieldOfColumn) };
    }
  return undefined;
}

function fieldOfColumn(header: string, at: number): string {
  return fieldNamed(header) ?? (header || `${at + 1}`);
}

export async function csvLayoutOf(lines: readonly string[], reading: Reading): Promise<CsvLayout> {
  const { format, hasHeader } = reading.options;
  // Excel reads the delimiter from such a first line.
  const hinted = /^"?sep=(.)"?\s*$/i.exec(lines[0] ?? "")?.[1];
  const given = reading.options.delimiter ?? hinted;
  const table = hinted === undefined ? lines : lines.with(0, "");
  const layout =
    (hasHeader === false ? undefined : namedHeader(table, given)) ??
    (await twoColumns(table, given ?? (format === "tsv" ? "\t" : undefined), reading));
  const twice = layout.fields.find(
    (field, at) => fieldNamed(field) !== undefined && layout.fields.indexOf(field) !== at,
  );
  if (twice !== undefined)
    throw new MalformedLine(layout.titleLines + 1, `two columns have the header "${twice}"; rename one`);
  for (const [at, line] of table.slice(0, layout.titleLines).entries()) {
    const cells = line.split(layout.delimiter).filter((cell) => cell.trim() !== "").length;
    if (line.startsWith("#") || reading.allows("titles") || at + 1 < reading.options.from) continue;
    if (cells >= 2)
      throw new MalformedLine(
        at + 1,
        `the line is above the header in line ${layout.titleLines + 1}, but may be a row; move the header to the top, or ` +
          "give --allow titles to leave the line out",
      );
    if (cells === 1 && !layout.hasHeader)
      throw new MalformedLine(
        at + 1,
        "the line is above the table, but may be a row; give it two columns, or give --allow titles to leave it out",
      );
  }
  return layout;
}

async function twoColumns(
  lines: readonly string[],
  given: string | undefined,
  reading: Reading,
): Promise<CsvLayout> {
  const { hasHeader } = reading.options;
  const { parse } = await import("csv-parse/sync");
  const widthOf = (row: readonly string[]) => row.findLastIndex((cell) => cell !== "") + 1;
  const tables = (given === undefined ? delimiters : [given]).flatMap((delimiter) => {
    const rowsOf = (text: string): string[][] =>
      parse(text, { ...csvOptionsOf(reading, delimiter), skip_records_with_error: true });
    // A spreadsheet writes delimiters after a title, too.
    const isRow = (line: string) => {
      const [row = line.split(delimiter)] = rowsOf(line);
      return (hasHeader ? widthOf(row) : row.length) > 1 && widthOf(row) > 0;
    };
    const titleLines = lines.slice(0, titleLinesMax).findIndex(isRow);
    const rows =
      titleLines === -1 ? [] : rowsOf(lines.slice(titleLines).join("\n")).filter((row) => widthOf(row) > 0);
    const pairs = rows.filter((row) => row.length > 1 && widthOf(row) <= 2).length;
    return titleLines === -1 ? [] : { delimiter, titleLines, first: rows[0] ?? [], pairs };
  });
  const [best, second] = tables.toSorted((a, b) => b.pairs - a.pairs);
  const line = (best?.titleLines ?? 0) + 1;
  if (best === undefined)
    throw new MalformedLine(
      line,
      "found no table of keys and values; --delimiter names what separates its columns",
    );
  if (widthOf(best.first) > 2)
    throw new MalformedLine(
      line,
      `found ${widthOf(best.first)} columns; wanted two, or a header that names the columns key and value`,
    );
  if (hasHeader === undefined)
    throw new MalformedLine(
      line,
      "the table has no header key and value; give --header if its first row is a header, or --no-header",
    );
  if (second?.pairs === best.pairs) {
    const [a, b] = [best, second].map(({ delimiter }) => (delimiter === "\t" ? "tab" : `'${delimiter}'`));
    throw new MalformedLine(
      line,
      `the columns can be split in two ways; give --delimiter ${a} or --delimiter ${b}`,
    );
  }
  const [left = "", right = ""] = hasHeader ? best.first : [];
  const fields = isValueField(left) || isKeyField(right) ? ["value", "key"] : ["key", "value"];
  return { delimiter: best.delimiter, titleLines: best.titleLines, hasHeader, fields };
}

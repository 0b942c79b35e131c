import { alignColumns, cellOf } from "./columns.ts";
import { columnsMax, wrapWords } from "./wrap.ts";

export interface Column<Row> {
  readonly title: string;
  /** An explanation of the column, for the legend below the table. Only a terminal gets the legend. */
  readonly meaning?: string;
  /** Whether the column is left out when no row has a value. */
  readonly isOptional?: true;
  /**
   * Whether the values may be long, like names and addresses. If the table is too wide, each row prints its long values on a
   * separate line.
   */
  readonly isLong?: true;
  /** Whether the column never makes the rows split. If it does not fit a terminal, the gaps between columns shrink. */
  readonly mayOverhang?: true;
  cell(row: Row): string | number | undefined;
}

/**
 * Formats a table with notes and a legend, for a terminal 80 characters wide. If the table is too wide, each row is split:
 * the cells of the `isLong` columns come first, and the other cells follow on a new line. Words are never split. A pipe
 * always gets one line for each row, because scripts read it.
 */
export function narrowTable<Row>(
  all: readonly Column<Row>[],
  rows: readonly Row[],
  notes: readonly string[],
  isTerminal: boolean,
): string {
  const columns = all.filter(
    ({ isOptional, cell }) => !isOptional || rows.some((row) => cell(row) !== undefined),
  );
  const cellsOf = (some: readonly Column<Row>[]) => [
    some.map(({ title }) => title),
    ...rows.map((row) => some.map(({ cell }) => cellOf(cell(row)))),
  ];
  let table = alignColumns(cellsOf(columns));
  const fixed = alignColumns(cellsOf(columns.filter(({ mayOverhang }) => !mayOverhang)));
  if (isTerminal && isTooWide(fixed)) {
    const short = alignColumns(cellsOf(columns.filter(({ isLong }) => !isLong))).split("\n");
    const long = cellsOf(columns.filter(({ isLong }) => isLong));
    table = long.map((cells, at) => `${wrap(cells.join(" "))}  ${short[at]}\n`).join("");
  } else if (isTerminal && isTooWide(table)) table = alignColumns(cellsOf(columns), 1);
  const meanings = columns.flatMap(({ title, meaning }) =>
    meaning && isTerminal ? [`${title}: ${meaning}.`] : [],
  );
  const paragraphs = [
    table,
    notes.map((note) => wrap(note, "  ")).join(""),
    meanings.length > 0 ? wrap(meanings.join(" ")) : "",
  ];
  return paragraphs.filter((text) => text !== "").join("\n");
}

function isTooWide(table: string): boolean {
  return table.split("\n").some((line) => Bun.stringWidth(line) > columnsMax);
}

function wrap(text: string, indent = ""): string {
  return `${wrapWords(text, "", indent).join("\n")}\n`;
}

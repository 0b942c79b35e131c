import { wrapWords } from "./wrap.ts";

/** A longer name in a help text gets a line of its own. */
const nameColumnsMax = 26;

/** Aligns the cells of all rows in columns, `gap` spaces apart. Each row becomes one line without trailing spaces. */
export function alignColumns(rows: readonly (readonly string[])[], gap = 2): string {
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map((row) => Bun.stringWidth(row[column]!))));
  const lineOf = (row: readonly string[]) =>
    row
      .map((cell, column) => cell + " ".repeat(widths[column]! - Bun.stringWidth(cell)))
      .join(" ".repeat(gap));
  return rows.map((row) => `${lineOf(row).trimEnd()}\n`).join("");
}

/** Formats a value for a table cell. A missing or empty value becomes "-". */
export function cellOf(value: string | number | undefined): string {
  return value === undefined || value === "" ? "-" : String(value);
}

/** Formats names and their descriptions as two aligned, indented columns for a help text. */
export function helpList(rows: readonly (readonly [name: string, description: string])[]): string[] {
  const width = Math.max(
    0,
    ...rows.map(([name]) => name.length).filter((length) => length <= nameColumnsMax),
  );
  const indent = " ".repeat(width + 4);
  return rows.flatMap(([name, description]) =>
    name.length > width
      ? [`  ${name}`, ...wrapWords(description, indent, indent)]
      : wrapWords(description, `  ${name.padEnd(width)}  `, indent),
  );
}

import { median } from "./store-report.ts";

/** Prints a table as Markdown, with aligned columns. A number keeps three digits, and NaN becomes "-". */
export function printTable(heads: readonly string[], rows: readonly (readonly (string | number)[])[]): void {
  const texts = rows.map((row) => row.map((cell) => (typeof cell === "number" ? rounded(cell) : cell)));
  const all = [heads, heads.map(() => "---"), ...texts];
  const widths = heads.map((_, at) => Math.max(...all.map((row) => row[at]!.length)));
  for (const row of all) console.log(`| ${row.map((cell, at) => cell.padEnd(widths[at]!)).join(" | ")} |`);
  console.log();
}

export function rounded(number: number): string {
  return Number.isNaN(number) ? "-" : number.toLocaleString("en", { maximumSignificantDigits: 3 });
}

/** The median, and the lowest and highest of several numbers. */
export function withSpread(numbers: readonly number[]): string {
  const [middle, ...ends] = [median(numbers) ?? Number.NaN, Math.min(...numbers), Math.max(...numbers)].map(
    rounded,
  );
  return numbers.length <= 1 ? middle! : `${middle} (${ends.join(" to ")})`;
}

export type Figure = readonly [what: string, figure: number];

export function printFigures(figures: readonly Figure[]): void {
  printTable(["kvraft", "figure"], figures);
}

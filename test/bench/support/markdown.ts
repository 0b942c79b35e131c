import { median } from "../store/report.ts";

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

/** The ratio of two medians, and the lowest and highest ratio of a round. So a table's ratios follow from its columns. */
export function ratioWithSpread(above: readonly number[], below: readonly number[]): string {
  const ratios = above.map((number, round) => number / below[round]!);
  const ends = [Math.min(...ratios), Math.max(...ratios)].map(rounded);
  return `${rounded(median(above)! / median(below)!)}${ratios.length <= 1 ? "" : ` (${ends.join(" to ")})`}`;
}

export type Figure = readonly [what: string, figure: number];

export function printFigures(figures: readonly Figure[]): void {
  printTable(["kvraft", "figure"], figures);
}

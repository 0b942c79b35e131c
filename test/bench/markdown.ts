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

export type Aim = readonly [what: string, figure: number, relation: "at least" | "at most", limit: number];

/** Prints whether each aim is met. The figure NaN means that the run has not measured it. */
export function printAims(aims: readonly Aim[]): void {
  const rows = aims.map(([what, figure, relation, limit]) => {
    const isMet = relation === "at least" ? figure >= limit : figure <= limit;
    return [
      what,
      figure,
      `${relation} ${limit}`,
      Number.isNaN(figure) ? "not measured" : isMet ? "met" : "MISSED",
    ];
  });
  printTable(["kvraft", "figure", "aim", ""], rows);
}

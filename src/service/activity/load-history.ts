import {
  type LoadCounts,
  type LoadRow,
  type LoadTables,
  loadMeasures,
  loadSteps,
  loadTables,
} from "../../wire/reports/activity-report.ts";
import { operationsIn, Tally } from "./heavy-hitters.ts";

/** The counts of a few seconds, by name. */
export interface LoadStep extends LoadTables<Map<string, LoadCounts>> {
  readonly ms: number;
}

/** The current load is the average over this many of the newest time steps, including the unfinished one. */
const presentSteps = 3;
const notableShare = 1 / 200;
const notableRowsMin = 20;
const pastRowsMax = 5;

export function eachLoadTable<Table>(make: (table: (typeof loadTables)[number]) => Table): LoadTables<Table> {
  return Object.fromEntries(loadTables.map((table) => [table, make(table)])) as LoadTables<Table>;
}

/** Returns the busiest rows, and all others with a notable share of the operations or another measure, busiest first. */
export function notableRows<Row>(
  rows: readonly Row[],
  countsOf: (row: Row) => LoadCounts,
  total: LoadCounts,
): Row[] {
  const isNotable = (counts: LoadCounts): boolean =>
    operationsIn(counts) > notableShare * operationsIn(total) ||
    (["bytes", "sumMs", "grants", "conflicts"] as const).some(
      (measure) => counts[measure] > notableShare * total[measure],
    );
  return rows
    .toSorted((a, b) => operationsIn(countsOf(b)) - operationsIn(countsOf(a)))
    .filter((row, at) => at < notableRowsMin || isNotable(countsOf(row)));
}

export function pastLoadOf({ history }: LoadRow): number {
  return history.reduce((sum, rate) => sum + rate, 0);
}

/** Keeps the rows that are notable now, and those that were the busiest in the last minutes. */
export function trimmedLoad(tables: LoadTables<LoadRow[]>): LoadTables<LoadRow[]> {
  return eachLoadTable((table) => {
    const rows = tables[table]
      .map((row) => ({ row, past: pastLoadOf(row) }))
      .sort((a, b) => b.past - a.past)
      .map(({ row }) => row);
    return [
      ...new Set([
        ...notableRows(rows, (row) => row, tables.total[0] ?? new Tally()),
        ...rows.slice(0, pastRowsMax),
      ]),
    ];
  });
}

/** Adds counts to the row of a name, and returns the row. */
export function addLoad(rows: Map<string, LoadRow>, name: string, counts: LoadCounts, factor = 1): LoadRow {
  const row = rows.get(name) ?? { name, ...new Tally(), history: new Array<number>(loadSteps).fill(0) };
  rows.set(name, row);
  // A member of 0.16.0 reports no conflicts.
  const { conflicts = 0 } = counts;
  for (const measure of loadMeasures)
    row[measure] += factor * (measure === "conflicts" ? conflicts : counts[measure]);
  return row;
}

/** The finished steps of the last minutes. */
export class LoadHistory {
  readonly #steps: LoadStep[] = [];

  add(step: LoadStep): void {
    const steps = this.#steps;
    if (steps.push(step) === loadSteps) steps.shift();
    const past = steps.at(-presentSteps);
    if (past === undefined) return;
    // Trim the older step to its busiest names. Also keep the names that are still busy, or their charts would have gaps.
    for (const table of loadTables)
      if (past[table].size > notableRowsMin)
        past[table] = new Map(
          [...past[table]].filter(([name], at) => at < notableRowsMin || step[table].has(name)),
        );
  }

  ratesWith(unfinished: LoadStep): LoadTables<LoadRow[]> {
    const steps = [...this.#steps, unfinished].reverse();
    const perSecond = (ms: number): number => 1000 / Math.max(1000, ms);
    const present = perSecond(steps.slice(0, presentSteps).reduce((sum, { ms }) => sum + ms, 0));
    // A step that has just begun says little, so the newest point also covers the step before.
    const newest = perSecond(unfinished.ms + (steps[1]?.ms ?? 0));
    return trimmedLoad(
      eachLoadTable((table) => {
        const rows = new Map<string, LoadRow>();
        for (const [age, step] of steps.entries())
          for (const [name, counts] of step[table]) {
            const { history } = addLoad(rows, name, counts, age < presentSteps ? present : 0);
            if (age <= 1) history[loadSteps - 1]! += newest * operationsIn(counts);
            if (age >= 1) history[loadSteps - 1 - age] = perSecond(step.ms) * operationsIn(counts);
          }
        return [...rows.values()];
      }),
    );
  }
}

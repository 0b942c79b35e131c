/**
 * Runs the official test suite of abstract-level. The suite is written for tape. Under `bun test`, tape alone would run
 * nothing and report no failure. So a test must also check the number of assertions that have passed.
 */
import { createRequire } from "node:module";
import tape from "tape";

export interface SuiteResult {
  /** Number of assertions that have passed. */
  readonly passed: number;
  /** One line for each assertion that has failed, with the name of its test. */
  readonly failures: string[];
}

/** Returns a new, empty database. The suite asks for about 1,000 databases, and leaves half of them open. */
export type Factory = (options?: object) => unknown;

interface TapeRow {
  readonly type: "test" | "assert" | "end";
  readonly name: string;
  readonly ok?: boolean;
  readonly at?: string;
}

/** `failed` gets the result so far after each assertion that fails. */
export function runOfficialSuite(
  factory: Factory,
  failed?: (result: SuiteResult) => void,
): Promise<SuiteResult> {
  const suite = createRequire(import.meta.url)("abstract-level/test");
  const harness = tape.createHarness();
  const failures: string[] = [];
  let passed = 0;
  let testName = "";
  const rows = harness.createStream({ objectMode: true });
  rows.on("data", (row: TapeRow) => {
    if (row.type === "test") testName = row.name;
    if (row.type !== "assert") return;
    if (row.ok) passed++;
    else failures.push(`${testName}: ${row.name} (${row.at})`);
    if (!row.ok) failed?.({ passed, failures });
  });
  suite({ test: harness, factory });
  return new Promise((resolve) => rows.on("end", () => resolve({ passed, failures })));
}

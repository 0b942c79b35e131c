import { afterAll, expect, test } from "bun:test";
import { cleanUp, keepDirectory } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { SwitchoverRun } from "./switchover-run.ts";

afterAll(cleanUp);

const seed = Number(process.env["SEED"] ?? 20_261_229);
const roundTrips = Number(process.env["SWITCHES"] ?? repetitions(3, 20));

test(
  "two clusters are switched over and back under load and faults, and their clients see one linearizable store",
  async () => {
    const lines: string[] = [];
    await using run = new SwitchoverRun(seed, (line) => lines.push(line));
    await run.run(roundTrips).catch((error) => run.problems.push(error.stack));
    const { counts, problems, recorder } = run;
    process.stdout.write(`SEED=${seed}: ${JSON.stringify({ ...counts, ...recorder.counts })}\n`);
    const kept = problems.length > 0 ? run.keep() : [];
    for (const directory of kept) keepDirectory(directory);
    expect(problems, `SEED=${seed}, kept in ${kept}\n${lines.join("\n")}`).toEqual([]);
    expect(counts.promotions).toBe(2 * roundTrips);
    for (const name of ["aborted", "refusals", "locks", "watched"])
      expect(counts[name], name).toBeGreaterThan(0);
  },
  60_000 * (roundTrips + 1),
);

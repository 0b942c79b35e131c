import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { repetitions } from "../../support/repetitions.ts";
import { runPrograms } from "./run-programs.ts";

// A short run of `make programs`.

afterAll(cleanUp);

const seed = Number(process.env["SEED"] ?? 20_261_201);

test("random programs for 15 s: each call ends in time, each outcome is true, and each process ends", async () => {
  const overtimeMs = repetitions(0, Number.POSITIVE_INFINITY);
  const { problems, summary, successes } = await runPrograms(seed, 15_000, () => {}, overtimeMs);
  process.stdout.write(`SEED=${seed}: ${summary}\n`);
  expect(problems, `SEED=${seed}`).toEqual([]);
  expect(successes).toBeGreaterThan(0);
}, 110_000);

// Goal: a continuous backup restores each revision as it was, whatever happened to the members and to the storage.
import { afterAll, expect, test } from "bun:test";
import { repetitions } from "../../support/repetitions.ts";
import { cleanUp } from "../../support/state/directories.ts";
import { breaks } from "./breaks.ts";
import { runModel } from "./model-run.ts";

afterAll(cleanUp);

const given = process.env["SEED"];
const seeds = given ? [Number(given)] : Array.from({ length: repetitions(2, 20) }, (_, at) => at + 1);

test.each(seeds)("restores to 50 random revisions equal the model (seed %d)", async (seed) => {
  for (const [what, count] of Object.entries(await runModel(seed))) expect(count, what).toBeGreaterThan(1);
});

test.each(Object.keys(breaks))("the model notices that %s", async (name) => {
  const run = Bun.spawn([process.execPath, `${import.meta.dir}/breaks.ts`, name]);
  expect(await run.stdout.text()).toMatch(breaks[name].noticed);
});

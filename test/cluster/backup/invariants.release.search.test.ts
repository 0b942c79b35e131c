// Goal: the three invariants of src/backup/DESIGN.md hold beside copies of the cluster, wrong clocks, restores after
// restores, and a store that hangs, loses and cuts files. `RUNS=500 FROM=n` tries fresh seeds, and `TRACE=1`
// prints the logs and the files of a failure.
import { afterEach, expect, test } from "bun:test";
import { repetitions } from "../../support/repetitions.ts";
import { cleanUp } from "../../support/state/directories.ts";
import { canaries } from "./canaries.ts";
import { runWorld } from "./invariants-run.ts";

afterEach(cleanUp);

const { SEED, RUNS = SEED ? 1 : repetitions(24, 204), FROM = SEED ?? 1 } = process.env;
const seeds = Array.from({ length: Number(RUNS) }, (_, at) => Number(FROM) + at);
const totals = {};

test.each(seeds)("the invariants hold (seed %d)", async (seed) => {
  for (const [what, count] of Object.entries(await runWorld(seed)))
    totals[what] = (totals[what] ?? 0) + count;
});

test.skipIf(seeds.length < 20)("the worlds have had every kind of incident", () => {
  const kinds = ["copy", "clock", "restore", "outage", "loss", "change", "crash", "questions", "removals"];
  for (const kind of kinds) expect(totals[kind], kind).toBeGreaterThan(1);
});

test.skipIf(SEED !== undefined).each(Object.keys(canaries))("the model notices that %s", async (name) => {
  const run = Bun.spawn([process.execPath, `${import.meta.dir}/canaries.ts`, name]);
  expect(await run.stdout.text()).toMatch(canaries[name].noticed);
});

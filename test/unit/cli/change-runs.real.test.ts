import { expect, test } from "bun:test";
import { ChangeRuns } from "../../../src/cli/watch/change-runs.ts";
import { EventProgram } from "../../../src/cli/watch/event-program.ts";
import { World } from "../../support/simulated/world.ts";

/** Returns when the runs begin, in steps of 100 ms of virtual time. A burst settles in two steps. */
async function runsFor(changes, { runSteps = 0, failures = 0 } = {}) {
  const world = new World(0);
  const { clock } = world;
  const startMs = clock.monotonicMs();
  const starts = [];
  const runs = new ChangeRuns(clock, 200, () => {
    const count = starts.push(Math.round((clock.monotonicMs() - startMs) / 100));
    return new Promise((resolve) => clock.after(100 * runSteps, () => resolve(count > failures)));
  });
  for (const step of changes) clock.after(100 * step, () => runs.changed());
  await world.run(15_000);
  return starts;
}

test("the command runs at once, and then once after each burst", async () => {
  expect(await runsFor([0, 10, 11, 12, 30])).toEqual([0, 14, 32]);
});

test("changes during a run give one more run after it", async () => {
  expect(await runsFor([0, 1, 5], { runSteps: 10 })).toEqual([0, 10]);
});

test("steady writes do not starve the command", async () => {
  expect(await runsFor([0, ...Array.from({ length: 31 }, (_, at) => 10 + 1.5 * at)])).toEqual([
    0, 30, 51, 57,
  ]);
});

test("a failed run is repeated ever more slowly, and a change does not wait for that", async () => {
  expect(await runsFor([0], { failures: 3 })).toEqual([0, 10, 30, 70]);
  expect(await runsFor([0, 40], { failures: 3 })).toEqual([0, 10, 30, 42]);
});

test("a run that lasts 30 s gives one warning, and goes on", async () => {
  const world = new World(0);
  const told = [];
  const program = new EventProgram(
    ["sleep", "600"],
    { write: (text) => told.push(text) },
    "bytes",
    world.clock,
  );
  const run = program.runForRevision(7);
  await world.run(29_000);
  expect(told).toEqual([]);
  await world.run(100_000);
  await program.stop();
  expect([await run, told]).toEqual([0, [expect.stringMatching(/30s for revision 7.*--run-timeout/)]]);
});

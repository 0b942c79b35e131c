import { expect, test } from "bun:test";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";

// Goal: `make test` runs whole clusters through faults, in a few seconds. sim.release.test.ts has the seeds up to 100.

test.each([102, 103, 104, 105])("the world of seed %d keeps its guarantees", async (seed) => {
  const { reason, acknowledged } = await runPlan(drawPlan(seed));
  expect(reason, `again: make sim SEED=${seed}`).toBeUndefined();
  expect(acknowledged).toBeGreaterThan(0);
});

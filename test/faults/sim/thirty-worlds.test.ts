import { expect, test } from "bun:test";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";

// Goal: each change meets random worlds with every kind of fault. The seeds follow those of few-worlds.test.ts.

const seeds = Array.from({ length: 30 }, (_, at) => 106 + at);

test.each(seeds)("the world of seed %d keeps its guarantees", async (seed) => {
  const { reason, lastEvents } = await runPlan(drawPlan(seed));
  expect(reason, `${lastEvents.slice(-30).join("\n")}\nagain: make sim SEED=${seed}`).toBeUndefined();
});

test("a seed gives the same history again", async () => {
  const { fingerprint } = await runPlan(drawPlan(103));
  expect((await runPlan(drawPlan(103))).fingerprint).toBe(fingerprint);
});

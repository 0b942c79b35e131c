import { expect, test } from "bun:test";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";

// Goal: a server that stops for a fault sends etcd's clients elsewhere. It closes its store at once, and etcd's port only
// after its native connections. Method: in this world, a removed server gets a new watch between the two.

test("a call that finds the store closed is no bug", async () => {
  const seed = 18_878_511_093_325;
  const { reason } = await runPlan(drawPlan(seed));
  expect(reason, `again: make sim SEED=${seed}`).toBeUndefined();
});

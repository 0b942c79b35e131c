import { expect, test } from "bun:test";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";

// Goal: the guarantees hold in situations that fewer than one random world in a thousand has.

test.each([
  ["a removed server gets a watch between the closing of its store and of etcd's port", 18_878_511_093_325],
  ["a session that is dated ahead of the lease time is evicted", 49_481_030_304_521],
  ["the first member to apply an entry has a corrupt history", 13_805_042_005],
  ["the dials of another cluster end between two readings of the clock", 96_152_501_507_130],
])("%s", async (_, seed) => {
  const { reason } = await runPlan(drawPlan(seed));
  expect(reason, `again: make sim SEED=${seed}`).toBeUndefined();
});

import { expect, test } from "bun:test";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";

// Goal: a majority forms one cluster whatever crashes, and in the end all founders vote.

test("worlds with late founders form one cluster, also after withdrawn proposals", async () => {
  let [lateVoters, withdrawals] = [0, 0];
  const count = (line) => {
    if (line.endsWith("is withdrawn")) withdrawals++;
  };
  for (let seed = 1; seed <= 20; seed++) {
    const { reason, coverage, lastEvents } = await runPlan(drawPlan(seed, { hasLateFounders: true }), count);
    expect(reason, `seed ${seed}\n${lastEvents.join("\n")}`).toBeUndefined();
    lateVoters += coverage.claimedVoters;
  }
  expect(lateVoters).toBeGreaterThan(5);
  expect(withdrawals).toBeGreaterThan(2);
});

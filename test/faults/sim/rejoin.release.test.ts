import { expect, test } from "bun:test";
import { drawPlan } from "./draw-plan.ts";
import { lossKinds } from "./losses.ts";
import { runPlan } from "./run-plan.ts";

// Goal: with `rejoin`, every kind of loss is repaired without a person or waits safely, beside other faults.

for (const kind of lossKinds)
  test(`worlds with the loss ${kind}`, async () => {
    let happened = 0;
    for (let seed = 1; seed <= 40 && happened < 4; seed++) {
      const { reason, lossesDone, lastEvents } = await runPlan(drawPlan(seed, { losses: [kind] }));
      expect(reason, `seed ${seed}\n${lastEvents.join("\n")}`).toBeUndefined();
      if (lossesDone.includes(kind)) happened++;
    }
    expect(happened).toBe(4);
  });

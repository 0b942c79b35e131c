import { expect, test } from "bun:test";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";

test.each([202901447566380, 202901447567375])(
  "a member that is behind tells no earlier progress (seed %d)",
  async (seed) => {
    expect((await runPlan(drawPlan(seed))).reason).toBeUndefined();
  },
);

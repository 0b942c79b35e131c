import { expect, test } from "bun:test";
import { repetitions } from "../../support/repetitions.ts";
import { calmWorld } from "./calm-world.ts";
import type { Incident, Plan } from "./plan.ts";
import { runPlan } from "./run-plan.ts";

// Goal: a leader keeps its leadership however often its connections are reset, but its death is noticed at once.
// Method: worlds with no other faults, in which all machines survive. The test counts the leaders.

async function leadersOf(plan: Plan): Promise<number> {
  const { reason, coverage } = await runPlan(plan);
  if (reason !== undefined) throw new Error(`seed ${plan.seed}: ${reason}`);
  return coverage.leaders;
}

test("the leader stays when links break and come back all the time", async () => {
  for (let seed = 1; seed <= repetitions(3, 6, 1); seed++) {
    const incidents: Incident[] = [
      { atMs: 3000, kind: "flap", target: "leader", everyMs: 250 + 30 * (seed % 5), forMs: 3000 },
      { atMs: 7000, kind: "flap", target: seed % 3, everyMs: 200, forMs: 2000 },
    ];
    expect([seed, await leadersOf(calmWorld(seed, incidents))]).toEqual([seed, 1]);
  }
});

test("after the death of a leader there is exactly one new leader", async () => {
  for (let seed = 1; seed <= repetitions(2, 3, 1); seed++) {
    const incidents: Incident[] = [{ atMs: 4000, kind: "kill", target: "leader", forMs: 1500 }];
    expect([seed, await leadersOf(calmWorld(seed, incidents))]).toEqual([seed, 2]);
  }
});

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

test("when the only two stores that have some writes are corrupt, the members wait safely", async () => {
  // The third member is away until after the corruption, and the others compact their logs meanwhile.
  const incidents = [{ kind: "kill", target: 1, atMs: 1500, forMs: 3500 }];
  const losses = [{ kind: "two-rots", target: 2, atMs: 4500, chance: 814583, downMs: 50 }];
  let hopeless = 0;
  for (let seed = 1; seed <= 40 && hopeless === 0; seed++) {
    const { reason, coverage } = await runPlan({ ...drawPlan(148865736619829), seed, incidents, losses });
    expect(reason, `seed ${seed}`).toBeUndefined();
    hopeless += coverage.hopeless;
  }
  expect(hopeless).toBe(1);
});

test("a successor that is dropped before it hears that it was let in goes on waiting for its place", async () => {
  expect((await runPlan(drawPlan(202901447567694))).reason).toBeUndefined();
});

test.each([
  ["a volume that is back, and is wiped before its server starts, counts as lost", 250401808480301],
  ["a member moves once the wiped one that holds the level back is removed", 250401808480391],
  ["two corrupt members take turns as leader, so the longer log reaches the third", 950588741218],
])("%s", async (_, seed) => {
  expect((await runPlan(drawPlan(seed))).reason).toBeUndefined();
});

test("a corrupt member may not leave once the other corrupt one needs a snapshot", async () => {
  const { reason, coverage } = await runPlan({ ...drawPlan(950588741218), seed: 7, hasSpace: false });
  expect([reason, coverage.hopeless]).toEqual([undefined, 0]);
});

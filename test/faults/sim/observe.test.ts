import { expect, test } from "bun:test";
import { ManualNode } from "../../unit/raft/manual-node.ts";
import { heartbeat } from "../../unit/raft/messages.ts";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";

// Goal: a test process that loads the simulator still runs its other tests correctly. Method: after a run, a core gets
// a message that it refuses. The refusal must not fail an assertion of the simulator.

test("a core outside of a simulation may refuse a message, also after a simulation", async () => {
  expect((await runPlan(drawPlan(3))).reason).toBeUndefined();
  const node = new ManualNode([1, 1]).lead();
  const { term } = node.state;
  const refusal = node.cluster.run(node.state.id, (raft) => raft.step(heartbeat(term)))?.message;
  expect(refusal).toBe(`this node leads term ${term}`);
});

import { expect, test } from "bun:test";
import { errorOf, onStage } from "../coordination/stage.ts";

test(
  "without a majority, a write that the leader took is unknown, and one after it has stepped down is not done",
  onStage(async ({ world, client, sleep }) => {
    await client.put("kept", "value");
    const { leader } = world;
    for (const machine of world.machines) if (machine !== leader) machine.crash();
    const outcomesOf = (...calls) => Promise.all(calls.map(async (call) => (await errorOf(call)).outcome));
    const brief = { timeoutMs: 100 };
    expect(await outcomesOf(client.put("perhaps", "there", brief), client.get("kept", brief))).toEqual([
      "unknown",
      "not-done",
    ]);
    expect(world.leader).toBe(leader);

    await sleep(2 * world.timings.electionMaxMs);
    expect(world.leader).toBeUndefined();
    const late = world.client(400);
    expect(await outcomesOf(late.put("never", "there"), late.delete("kept"), late.get("kept"))).toEqual(
      Array(3).fill("not-done"),
    );

    world.start();
    expect([await client.get("kept"), await client.get("never")]).toEqual(["value", undefined]);
  }, 3),
);

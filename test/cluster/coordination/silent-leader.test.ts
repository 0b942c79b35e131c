// Goal: with the default timings, a watch leaves a leader that has fallen silent within a second.
import { expect, test } from "bun:test";
import { defaultTimings } from "../../../src/config/defaults.ts";
import { World } from "../../support/simulated/world.ts";

test.each([0, 170, 340])(
  "a watch gets the successor's first event, %d ms into its health check",
  async (waitMs) => {
    const world = new World(3);
    world.timings = defaultTimings;
    for (const machine of world.machines) machine.start();
    await world.until(() => world.leader !== undefined, "there is a leader");
    const [watcher, writer] = [world.client(), world.client()];
    await world.wait(Promise.all([watcher.get("a"), writer.put("b", "")]));
    using watch = watcher.watch({ key: "a" });
    const event = watch[Symbol.asyncIterator]().next();
    await world.run(2000 + waitMs);
    const beganMs = world.clock.monotonicMs();
    world.leader.mute(true);
    await world.wait(Promise.all([writer.put("a", "1"), event]));
    expect(world.clock.monotonicMs() - beganMs).toBeLessThan(1000);
  },
);

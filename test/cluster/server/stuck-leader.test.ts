import { expect, test } from "bun:test";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { method } from "../../../src/rpc/method.ts";
import { World } from "../../support/simulated/world.ts";
import { RawClient } from "../service/raw-client.ts";

test.each(["clock command", "compaction", "signing key"])(
  "a leader that cannot commit does not repeat a %s",
  async (due) => {
    const world = new World(3);
    const history = due === "compaction" ? { ...defaultHistory, revisions: 1, leastMs: 300 } : defaultHistory;
    for (const machine of world.machines) machine.start({ history });
    const client = world.client();
    for (const key of "abc") await world.wait(client.put(key, "v"));
    if (due === "signing key") await world.wait(client.users.add("root", "secret"));
    const raw = new RawClient(world, world.leader!);
    const lastIndex = async () => {
      const reply = raw.call(method.status, 1000, () => {});
      await world.until(() => reply.status !== undefined, "the status");
      return JSON.parse(reply.value!).lastIndex;
    };
    for (const machine of world.machines) machine.isDiskHung = machine !== world.leader;
    // The wall time drifts, so the leader proposes a clock command.
    for (const machine of world.machines) machine.clock!.skewMs = 1_000;
    await world.run(2_000);
    const before = await lastIndex();
    await world.run(3_000);
    expect((await lastIndex()) - before).toBe(0);

    for (const machine of world.machines) machine.isDiskHung = false;
    await world.run(500);
    // The leader corrects the wall time after the pause, without a request.
    expect(await lastIndex()).toBeGreaterThan(before);
    await world.wait(client.put("a", "w"));
    await world.stop();
  },
);

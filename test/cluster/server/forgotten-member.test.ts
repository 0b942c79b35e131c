import { expect, test } from "bun:test";
import { removedMax } from "../../../src/replica/members/members.ts";
import { World } from "../../support/simulated/world.ts";

test("a member whose removal the cluster has forgotten is told of it, and a new member is not", async () => {
  const world = new World(3);
  world.start();
  const client = world.client();
  await world.wait(client.put("k", "v"));
  const idOf = async ({ address }) =>
    (await world.wait(client.members())).members.find((each) => each.address === `sim:${address.port}`)
      ?.nodeId;
  const join = async () => {
    const machine = world.add();
    machine.join(world.leader!);
    while ((await idOf(machine)) === undefined) await world.run(10);
    return machine;
  };
  const remove = async (machine) => {
    const nodeId = await idOf(machine);
    await machine.stop();
    await world.wait(client.changeMembers({ remove: [nodeId] }));
  };
  const old = world.machines.find((machine) => machine !== world.leader)!;
  await remove(old);
  for (let count = 0; count < removedMax; count++) await remove(await join());
  old.start();
  await world.until(() => old.failure !== undefined, "the old member stops");
  expect(old.failure!.message).toContain("was removed from the cluster");
  const fresh = await join();
  await world.run(500);
  await fresh.stop();
  fresh.join(world.leader!);
  await world.run(2_000);
  expect([fresh.isRunning, fresh.failure]).toEqual([true, undefined]);
  await world.wait(client.close());
  await world.stop();
});

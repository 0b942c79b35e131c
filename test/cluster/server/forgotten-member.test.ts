import { expect, spyOn, test } from "bun:test";
import { Applier } from "../../../src/replica/applier.ts";
import { removedMax } from "../../../src/replica/members/members.ts";
import { World } from "../../support/simulated/world.ts";

async function startCluster() {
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
  return { world, client, idOf, join, remove };
}

test("a member whose removal the cluster has forgotten is told of it, and a new member is not", async () => {
  const { world, client, join, remove } = await startCluster();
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

test("a forgotten member is told of its removal, also if it dials before it has replayed its own joining", async () => {
  const { world, client, idOf, join, remove } = await startCluster();
  // A new member flushes its store once, early. In a long log, that is before its joining.
  using _ = spyOn(Applier.prototype, "sealUpTo").mockReturnValue(undefined);
  const old = await join();
  for (let puts = 0; puts < 3; puts++) await world.wait(client.put("k", "v"));
  await world.run(500);
  const nodeId = await idOf(old);
  old.crash("kept");
  await world.wait(client.changeMembers({ remove: [nodeId] }));
  for (let count = 0; count < removedMax; count++) await remove(await join());
  await world.run(200);
  {
    using _replay = spyOn(Applier.prototype, "applyCommitted").mockReturnValue(true);
    old.join(world.leader!);
    await world.run(200);
  }
  await world.until(() => old.failure !== undefined, "the old member stops");
  expect(old.failure!.message).toContain("was removed from the cluster");
  await world.wait(client.close());
  await world.stop();
});

import { expect, test } from "bun:test";
import { World } from "../../support/simulated/world.ts";
import { put, TimedReplica } from "../../support/state/timed-replica.ts";

// Goal: a rollback by time finds the right revision after a downtime, in which the lease clock has stood still.

test.each([1, 3])("the first write after a downtime of %d servers has its own time", async (servers) => {
  const world = new World(servers);
  world.start();
  const client = world.client();
  const good = await world.wait(client.put("a", "good"));
  await world.stop();
  for (const machine of world.machines) machine.skewMs = 15_000;
  world.start();
  await world.wait(client.put("a", "bad"));
  expect(await world.wait(client.revisionBefore(8_000))).toBe(good);
  await world.stop();
});

test("a leader that has just started counts an age from the present, and not from the time of its stop", async () => {
  const world = new World(1);
  world.start();
  const good = await world.wait(world.client().put("a", "good"));
  await world.stop();
  world.machines[0].skewMs = 15_000;
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  expect(await world.wait(world.client().revisionBefore(8_000))).toBe(good);
  await world.stop();
});

test.each([
  [5, 15_000, 1],
  [6, 15_000, 2],
  [6, -15_000, 2],
  [6, 500, 1],
])("at level %d, two changes around a jump of the wall time by %d ms take %d rows", (level, jumpMs, rows) => {
  const replica = new TimedReplica(level);
  replica.run(put("a"));
  replica.setWall(replica.wallMs + jumpMs);
  replica.run(put("a"));
  replica.flush();
  expect(replica.rows("e")).toBe(rows);
});

// Goal: the defences against full disks cost a cluster with enough space nothing.
import { expect, spyOn, test } from "bun:test";
import { Store } from "../../../src/leveldb/store.ts";
import { drawPlan } from "./draw-plan.ts";
import { runPlan } from "./run-plan.ts";
import { SpaceWorld } from "./space-world.ts";

const mebibyte = 1024 * 1024;
const newWorld = (members: number, diskBytes: number) =>
  new SpaceWorld(1, () => {}, { layout: "own disks", members, diskBytes });

async function putNames(world, client, count: number) {
  for (let first = 0; first < count; first += 50)
    await world.insist(() =>
      Promise.all(Array.from({ length: 50 }, (_, at) => client.put(`k/${first + at}`.padEnd(500, "n"), ""))),
    );
}

test("a range is deleted without a lookup while a deletion of all keys would fit", () => {
  using lookups = spyOn(Store.prototype, "tombstoneBytesOf");
  const world = newWorld(1, 1024 * mebibyte);
  world.run(async (client) => {
    await putNames(world, client, 200);
    await client.deleteRange({ prefix: "k/1" });
    expect(await client.count({ prefix: "k/" })).toBe(89);
  });
  expect(lookups).not.toHaveBeenCalled();
});

test("a deletion is repeated although its tombstones would not fit a second time", () => {
  const world = newWorld(1, 32 * mebibyte);
  const [volume] = world.machines[0].volumes;
  world.run(async (client) => {
    await putNames(world, client, 3000);
    await world.sleep(3000);
    await client.deleteRange({ prefix: "k/" });
    await world.sleep(1000);
    volume.taken = { bytes: volume.space.freeBytes - 3 * mebibyte };
    await world.sleep(1500);
    await client.deleteRange({ prefix: "k/" });
    expect(await client.count({ prefix: "k/" })).toBe(0);
  });
});

test.each([1, 64])("a leader with a slow disk hands over on volumes of %d GiB", (gibibytes) => {
  const world = newWorld(3, gibibytes * 1024 * mebibyte);
  world.run(async (client) => {
    const leader = world.machines.find(({ server }) => server.isLeader);
    for (const machine of world.machines) {
      const writeMs = machine === leader ? 75 : 1;
      Object.assign(machine.weather, { writeMsMin: writeMs, writeMsMax: writeMs });
    }
    for (
      const untilMs = world.timeline.nowMs + 10_000;
      leader.server.isLeader && world.timeline.nowMs < untilMs;
    )
      await client.put("key", "value");
    expect(leader.server.isLeader).toBe(false);
  });
});

test("ordinary worlds on small volumes refuse no request for space", async () => {
  const plans = Array.from({ length: 30 }, (_, seed) =>
    drawPlan(seed, { hasVolumes: true, hasPrograms: true, hasLeases: true }),
  );
  const small = plans.filter(({ volumeBytes }) => volumeBytes !== undefined).slice(0, 5);
  expect(small).toHaveLength(5);
  for (const plan of small) expect((await runPlan(plan)).reason, `seed ${plan.seed}`).toBeUndefined();
});

import { expect, test } from "bun:test";
import { metric } from "./scrape.ts";
import { World } from "./world.ts";

// Goal: an idle cluster wakes seldom, and is still on time.

async function restingWorld() {
  const world = new World(3);
  world.start();
  const client = world.client();
  await world.wait(client.put("key", "value"));
  await world.run(2000);
  return { world, client, stop: () => world.wait(client.close()).then(() => world.stop()) };
}

test("idle members wake once for each heartbeat, and keep their leader", async () => {
  const { world, stop } = await restingWorld();
  const { leader } = world;
  const wakes = () => world.machines.map((machine) => metric(machine, "event_loop_delay_seconds_count"));
  const before = wakes();
  await world.run(10_000);
  expect(wakes().map((count, at) => count - before[at])).toEqual([200, 200, 200]);
  expect(world.leader).toBe(leader);
  await stop();
});

test("a key of an idle cluster is deleted within a tick of its time", async () => {
  const { world, client, stop } = await restingWorld();
  for (let ttlMs = 1200; ttlMs < 1250; ttlMs += 7) {
    await world.wait(client.put("brief", "value", { ttlMs }));
    const revision = metric(world.leader, "revision");
    await world.run(ttlMs - 20);
    expect(metric(world.leader, "revision")).toBe(revision);
    await world.run(20 + 15);
    expect(metric(world.leader, "revision")).toBe(revision + 1);
  }
  await stop();
});

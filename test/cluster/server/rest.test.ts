import { expect, spyOn, test } from "bun:test";
import { Leader } from "../../../src/raft/leader.ts";
import { metric } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: an idle cluster wakes seldom, and is still on time.

async function restingWorld(seed = 1) {
  const world = new World(3, seed);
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
  const counts = wakes().map((count, at) => count - before[at]);
  expect(counts[leader.place]).toBe(200);
  // A follower wakes when a heartbeat arrives, and one may be on its way at either end of this time.
  for (const count of counts) expect(count).toBeWithin(199, 202);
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

test("a trickle of requests does not make the members wake at each tick", async () => {
  const { world, stop } = await restingWorld();
  const client = world.client();
  const wakes = () =>
    world.machines.reduce((sum, machine) => sum + metric(machine, "event_loop_delay_seconds_count"), 0);
  const [before, startMs] = [wakes(), world.clock.monotonicMs()];
  for (let number = 0; number < 40; number++) {
    await world.wait(number % 5 ? client.get("key") : client.put("key", "value"));
    await world.run(100);
  }
  const ticks = (3 * (world.clock.monotonicMs() - startMs)) / world.timings.tickMs;
  expect(wakes() - before).toBeLessThan(ticks / 2);
  await world.wait(client.close());
  await stop();
});

test("a paused follower holds a read of a resting leader for only one tick", async () => {
  const { world, client, stop } = await restingWorld(3);
  const { leader, clock, timings } = world;
  const followers = world.machines.filter((machine) => machine !== leader);
  const slowestOf = async (count) => {
    let slowestMs = 0;
    for (let number = 0; number < count; number++) {
      const startMs = clock.monotonicMs();
      await world.wait(client.get("key"));
      slowestMs = Math.max(slowestMs, clock.monotonicMs() - startMs);
      await world.run(10);
    }
    return slowestMs;
  };
  // The network's delays depend on the seed, so the leader's own wait is measured too: until it asks both followers.
  const waits = [];
  let beganMs;
  const { readIndex, askAllForReads } = Leader.prototype;
  using _reads = spyOn(Leader.prototype, "readIndex").mockImplementation(function (context) {
    beganMs = clock.monotonicMs();
    readIndex.call(this, context);
  });
  using _repeats = spyOn(Leader.prototype, "askAllForReads").mockImplementation(function () {
    if (this.hasReads && beganMs !== undefined) waits.push(clock.monotonicMs() - beganMs);
    beganMs = undefined;
    askAllForReads.call(this);
  });
  for (let round = 0; round < 10; round++) {
    await world.run(1000);
    await slowestOf(5 + round);
    const release = followers[round % 2].holdTo(leader);
    expect(await slowestOf(3)).toBeLessThan(2 * timings.tickMs);
    release();
  }
  expect(Math.max(...waits)).toBe(timings.tickMs);
  await stop();
});

import { expect, test } from "bun:test";
import { errorOf, onStage } from "./stage.ts";

/** Leaves one of three servers. */
async function loseQuorum({ world, sleep }) {
  await sleep(100);
  for (const machine of world.machines.slice(1)) machine.crash("kept");
  await sleep(1000);
}

test(
  "with stale, a cache opens without a quorum, and is current only after a load from a leader",
  onStage(async (stage) => {
    const { world, client, sleep } = stage;
    await client.put("flags/a", "1");
    await loseQuorum(stage);
    const reader = world.client(1000);
    expect((await errorOf(reader.cache({ prefix: "flags/" }))).code).toBe("Deadline");
    const delays = [];
    const onDelay = (reason) => delays.push([reason === undefined, cache.isCurrent]);
    const cache = await reader.collection("flags/").cache({ stale: true, onDelay });
    await sleep(2500);
    const [{ watches }] = await client.status();
    expect([cache.get("a"), cache.isCurrent, watches, delays]).toEqual([1, false, 0, [[false, false]]]);
    world.start();
    await cache.waitFor(await client.put("flags/a", "2"), { timeoutMs: 5000 });
    await cache.waitFor(await client.put("flags/b", "3"));
    expect([cache.toJSON(), cache.isCurrent, delays.slice(1)]).toEqual([
      { a: 2, b: 3 },
      true,
      [[true, true]],
    ]);
  }, 3),
);

test(
  "with stale, a cache prefers the leader to a member that lags, and reads its range once",
  onStage(async ({ world, client, program, sleep }) => {
    if (world.leader === world.machines[0]) await client.transferLeadership();
    await client.put("flags/large", "x".repeat(50_000));
    const reader = await program();
    const resume = world.leader.holdTo(world.machines[0]);
    await client.put("flags/a", "new");
    const cache = await reader.client.cache({ prefix: "flags/", stale: true });
    expect([cache.get("flags/a"), cache.isCurrent]).toEqual(["new", true]);
    resume();
    await sleep(100);
    expect(reader.receivedBytes).toBeLessThan(60_000);
  }, 3),
);

test(
  "with stale, a cache waits for the first server until its time is up",
  onStage(async ({ world, client, sleep }) => {
    await client.put("flags/a", "1");
    await sleep(100);
    await world.stop();
    const reader = world.client(1000);
    const patient = reader.cache({ stale: true, timeoutMs: Infinity });
    expect((await errorOf(reader.cache({ stale: true }))).outcome).toBe("not-done");
    expect(await errorOf(reader.cache({ stale: 5000 }))).toBeInstanceOf(TypeError);
    await sleep(4000);
    world.machines[2].start();
    expect([(await patient).get("flags/a"), (await patient).isCurrent]).toEqual(["1", false]);
  }, 3),
);

test(
  "after waitFor, a cache has the program's write, and a write to other keys takes no progress interval",
  onStage(async ({ world, client }) => {
    const cache = await client.collection("flags/").cache();
    const startMs = world.clock.monotonicMs();
    for (let count = 0; count < 20; count++) {
      await cache.waitFor(await client.put("flags/a", `${count}`));
      expect(cache.get("a")).toBe(count);
      const revision = await client.put("other", "");
      await cache.waitFor(revision);
      expect(cache.revision).toBe(revision);
    }
    expect(world.clock.monotonicMs() - startMs).toBeLessThan(2000);
    const future = cache.revision + 1;
    const reached = cache.waitFor(future, { timeoutMs: 500 });
    expect((await errorOf(cache.waitFor(future, { timeoutMs: 100 }))).code).toBe("Deadline");
    await client.put("other", "");
    await reached;
    expect(await errorOf(cache.waitFor(true))).toBeInstanceOf(TypeError);
    const waiting = errorOf(cache.waitFor(future + 1, { timeoutMs: Infinity }));
    cache.close();
    expect([(await waiting).code, (await errorOf(cache.waitFor(future + 1))).code]).toEqual([
      "Closed",
      "Closed",
    ]);
    await cache.waitFor(future);
  }, 3),
);

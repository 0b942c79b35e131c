import { expect, test } from "bun:test";
import { defaultTimings } from "../../../src/config/defaults.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: when the leader goes, one election follows, and clients do not wait for an election timeout.
// The times are virtual; `make bench NAME=operations` measures the real ones.

const rounds = 11;
const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1];
const termOf = ({ server }) => server.services.requireMember().status.term;

/** Returns for each round the time from the start of `remove` until a write is done that another leader has taken. */
async function gapsOf(remove) {
  const world = new World(3);
  world.timings = defaultTimings;
  const client = world.client();
  const gaps = [];
  for (let round = 0; round < rounds; round++) {
    world.start();
    await world.run(1000);
    await world.wait(client.put("key", "before"));
    const leader = world.leader;
    const before = termOf(leader);
    const startMs = world.clock.monotonicMs();
    await remove(leader, world, client);
    await world.wait(client.put("key", "after"));
    gaps.push(world.clock.monotonicMs() - startMs);
    expect(world.leader).not.toBe(leader);
    expect(termOf(world.leader)).toBe(before + 1);
  }
  await world.wait(client.close());
  await world.stop();
  return gaps;
}

test("a leader that stops hands over its leadership first", async () => {
  const gaps = await gapsOf(async (leader) => {
    await leader.stop();
    expect(leader.lines.join("\n")).toContain("leader→follower");
  });
  expect(Math.max(...gaps)).toBeLessThan(100);
});

test("after the death of the leader's process, the others elect at once", async () => {
  const gaps = await gapsOf((leader) => leader.crash());
  expect(median(gaps)).toBeLessThan(150);
  expect(Math.max(...gaps)).toBeLessThan(300);
});

test("clients follow a transfer of the leadership", async () => {
  const gaps = await gapsOf((_, world, client) => world.wait(client.transferLeadership()));
  expect(Math.max(...gaps)).toBeLessThan(150);
});

test("a silent connection does not delay the last flush", async () => {
  const world = new World(1);
  const [machine] = world.machines;
  world.start();
  const client = world.client();
  await world.wait(client.put("unflushed", "value"));
  await world.wait(client.close());
  const silent = { data() {}, drain() {}, ended() {}, closed() {} };
  world.net.connect("sim", machine.address.port, () => silent, expect.unreachable);
  await world.run(20);
  const isFlushed = () => machine.disk.list("data/store").some((name) => name.endsWith(".run"));
  expect(isFlushed()).toBe(false);
  const stopped = machine.server.stop();
  await world.until(isFlushed, "the flush", 500);
  await world.wait(stopped);
});

import { expect, test } from "bun:test";
import type { Timings } from "../../../src/config/config.ts";
import { defaultTimings } from "../../../src/config/defaults.ts";
import { shortTimings } from "../../support/short-timings.ts";
import { type Machine, World } from "../../support/simulated/world.ts";

// Goal: the default timings ride out the pauses of ordinary machines, and nobody waits for them without need. Method:
// whole servers in virtual time.

async function started(count: number, seed = 1, timings: Timings = defaultTimings): Promise<World> {
  const world = new World(count, seed);
  world.timings = timings;
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  return world;
}

const electionsOf = ({ machines }: World) =>
  machines.flatMap(({ lines }) => lines).filter((line) => line.includes("→candidate")).length;

const lostVotesOf = ({ machines }: World) =>
  machines.flatMap(({ lines }) => lines).filter((line) => / candidate→follower .*a quorum refused/.test(line))
    .length;

/** Writes one key after the other, and returns the time of the last put. */
async function writeFor(world: World, ms: number, pauseMs = 20): Promise<number> {
  const client = world.client();
  let tookMs = 0;
  for (const untilMs = world.clock.monotonicMs() + ms; world.clock.monotonicMs() < untilMs;) {
    const startMs = world.clock.monotonicMs();
    await world.wait(client.put("key", "value"));
    tookMs = world.clock.monotonicMs() - startMs;
    await world.run(pauseMs);
  }
  await world.wait(client.close());
  return tookMs;
}

test.each([
  ["one election with the default timings", defaultTimings, 1],
  ["no election with timings of the user", { ...defaultTimings, electionMaxMs: 2010 }, 0],
])("leaders that fall silent for 0.7 s, three times, cost %s", async (_, timings, cost) => {
  const world = await started(3, 1, timings);
  const elections = electionsOf(world);
  for (let round = 0; round < 3; round++) {
    await world.run(1000);
    const leader = world.leader!;
    leader.mute(true);
    await world.run(700);
    leader.mute(false);
  }
  await writeFor(world, 100);
  expect(electionsOf(world)).toBe(elections + cost);
  await world.stop();
});

for (const count of [1, 3, 5])
  test(`a cluster of ${count} waits for no timeout when it is new, or starts again`, async () => {
    for (let seed = 1; seed <= 8; seed++) {
      const world = new World(count, seed);
      world.timings = defaultTimings;
      // The servers of a new cluster ask each other twice, 200 ms apart.
      for (const msMax of [count === 1 ? 100 : 600, 100]) {
        world.start();
        const earlier = lostVotesOf(world);
        // Five members can split their votes three ways, in about one start of fifteen. Only a timeout resolves that.
        const isSplit = () => lostVotesOf(world) - earlier >= 3;
        await world.until(
          () => world.leader !== undefined || isSplit(),
          `a leader in ${msMax} ms, seed ${seed}`,
          msMax,
        );
        await world.until(() => world.leader !== undefined, "a leader", defaultTimings.electionMaxMs + 100);
        await writeFor(world, 50);
        for (const machine of world.machines) machine.crash();
      }
    }
  });

test("a split vote after the crash of the leader waits for no timeout", async () => {
  for (let seed = 1; seed <= 30; seed++) {
    const world = await started(5, seed);
    await world.run(600);
    world.leader!.crash();
    await world.until(() => world.leader !== undefined, `the next leader, seed ${seed}`, 200);
  }
});

test("members with mixed timings, as in a rolling upgrade, start no election", async () => {
  for (const [from, to] of [
    [shortTimings, defaultTimings],
    [defaultTimings, shortTimings],
  ] as const) {
    const world = await started(3, 1, from);
    const leader = world.leader!;
    for (const machine of [...world.machines.filter((each) => each !== leader), leader]) {
      await machine.stop();
      for (const each of world.machines) each.lines.length = 0;
      machine.start({ timings: to });
      // The pauses let the nodes rest, which makes their heartbeats least regular.
      await writeFor(world, 4000, 690);
      expect(electionsOf(world)).toBe(0);
    }
    await world.stop();
  }
});

const blamesDisk = ({ warnings }: Machine) => warnings.some((line) => line.includes("its disk is slow"));

for (const [othersMs, pauseMs] of [
  [0, 20],
  [60, 20],
  [0, 1000],
] as const)
  test(`a leader with syncs of 400 ms hands over to those with ${othersMs} ms (${pauseMs} ms between puts)`, async () => {
    const world = await started(3);
    const slow = world.leader!;
    for (const machine of world.machines) machine.syncMs = machine === slow ? 400 : othersMs;
    expect(await writeFor(world, 10_000, pauseMs)).toBeLessThan(150);
    expect(world.machines.filter(blamesDisk).map(({ place }) => place)).toEqual([slow.place]);
    await world.stop();
  });

for (const [what, syncsMs, forMs] of [
  ["all disks are slow", [400, 400, 400], 12_000],
  ["each majority has a slow disk", [400, 400, 0], 12_000],
  ["its disk is only a little slower", [40, 0, 0], 7000],
  ["its disk is slow for a moment", [400, 0, 0], 3000],
] as const)
  test(`a leader stays if ${what}`, async () => {
    const world = await started(3);
    const [leader, elections] = [world.leader!, electionsOf(world)];
    for (const [at, ms] of syncsMs.entries()) world.machines[(leader.place + at) % 3]!.syncMs = ms;
    await writeFor(world, forMs);
    for (const machine of world.machines) machine.syncMs = 0;
    await writeFor(world, 4000, 3000);
    expect([blamesDisk(leader), electionsOf(world)]).toEqual([false, elections]);
    await world.stop();
  });

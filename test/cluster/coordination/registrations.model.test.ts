import { expect, test } from "bun:test";
import { Prng } from "../../../src/env/prng.ts";
import { repetitions } from "../../support/repetitions.ts";
import { seeds } from "../../support/seed.ts";
import { World } from "../../support/simulated/world.ts";
import { Program } from "./stage.ts";

// Goal: two TTLs after each fault, exactly the living processes are listed, with their newest values, and no lease is left over.

const ttlMs = 2000;

test.each(seeds(repetitions(3, 100, 1)))("registrations outlast all faults, seed %d", async (seed) => {
  const [world, random] = [new World(3, seed), new Prng(seed)];
  world.start();
  const admin = world.client();
  const listed = await world.wait(admin.collection("services/").cache());
  const living = [];
  let values = 0;

  const start = async (key = `${values}`) => {
    const [program, value] = [new Program(world), values++];
    const me = await world.wait(
      program.client.collection("services/").register(key, value, { ttlMs, onDelay() {} }),
    );
    living.push({ program, key, value, me });
  };
  const update = (one = random.pick(living)) => {
    one.value = values++;
    return one.me
      .update(one.value, { timeoutMs: 500 })
      .catch(({ outcome }) => expect(outcome).toBe("unknown"));
  };
  const take = () => living.splice(random.int(0, living.length - 1), 1)[0];
  const aWhile = () => world.run(random.int(1, 4 * ttlMs));
  const outage = async (meanwhile) => {
    for (const machine of world.machines) machine.crash();
    await Promise.all([meanwhile(), aWhile().then(() => world.run(600))]);
    world.start();
  };
  const faults = {
    outage: () => outage(update),
    "a death during an outage": () => outage(() => take().program.pause()),
    "a crash of the leader": async () => {
      world.leader.crash();
      await aWhile();
      world.start();
    },
    pause: async () => {
      const resume = random.pick(living).program.pause();
      await aWhile();
      resume();
    },
    revocation: async () => {
      const { lease } = await world.wait(admin.getRecord(`services/${random.pick(living).key}`));
      await world.wait(Promise.all([admin.leases.revoke(lease), update()]));
    },
    deletion: () => world.wait(admin.deleteRange({ prefix: "services/" })),
    "a restore of older disks": async () => {
      const copies = world.machines.map(({ disk }) => disk.copy());
      await world.wait(Promise.all([take().me.release(), update()]));
      await start();
      await outage(() => {
        for (const machine of world.machines) machine.disk = copies[machine.place];
      });
    },
    "a second process with one key": () => start(random.pick(living).key),
    "a second process that dies": async () => {
      await start(random.pick(living).key);
      await aWhile();
      living.pop().program.pause();
    },
    release: () => world.wait(take().me.release()),
  };

  for (const left = Object.keys(faults); left.length > 0;) {
    const [name] = left.splice(random.int(0, left.length - 1), 1);
    while (living.length < 4) await start();
    await world.run(random.int(0, ttlMs / 2));
    await faults[name]();
    await world.until(() => world.leader !== undefined, "a member leads");
    await world.run(2 * ttlMs);

    const holders = living.filter(({ me }) => me.isRegistered);
    expect(holders.map(({ key }) => key).sort(), name).toEqual(
      [...new Set(living.map(({ key }) => key))].sort(),
    );
    expect(listed.toJSON(), name).toEqual(Object.fromEntries(holders.map(({ key, value }) => [key, value])));
    const leases = await world.wait(Array.fromAsync(admin.leases.list()));
    expect(leases.length, name).toBeLessThanOrEqual(living.length);
    const revision = await world.wait(admin.put("quiet", ""));
    await world.run(ttlMs / 2);
    expect(await world.wait(admin.put("quiet", "")), name).toBe(revision + 1);
  }
  await world.wait(Promise.all(living.map(({ me }) => me.release())));
  expect(await world.wait(Array.fromAsync(admin.leases.list()))).toEqual([]);
});

/**
 * Goal: all reads, writes, locks and watches that succeed on one client come from one cluster. Method: clients get the
 * addresses of two clusters in several spellings, and make random calls while servers stop, hang, restart and lose their disks.
 */
import { expect, spyOn, test } from "bun:test";
import { KVError, operations } from "../../../src/client/kv-client.ts";
import { chooseSeed, repetitions } from "../../support/repetitions.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { alone, clientOf, isReady, split } from "./split-cluster.ts";

/** The network of the tests ignores host names, so each of these leads to the same servers, which call themselves "sim". */
const spellings = ["sim", "alias", "127.0.0.1"];
const [clientCount, faultCount] = [12, 6];

/** Each cluster has its name in the key "who". */
const whoOf = (value: string | undefined) => value ?? "a cluster without data";

/** Each call returns the cluster that has served it, or nothing if it tells none. */
const calls = {
  status: (client) => void client.status().catch(() => {}),
  "awaited status": async (client) => void (await client.status()),
  members: async (client) => void (await client.members({ timeoutMs: 500 })),
  get: async (client) => whoOf(await client.get("who")),
  getStale: async (client) => whoOf((await client.getStale("who")).value?.valueText),
  scan: async (client) => whoOf((await client.scan({ prefix: "who" }).toArray())[0]?.valueText),
  write: async (client) => {
    const { results } = await client
      .transaction()
      .then(operations.put("written", "1"), operations.get("who"));
    return whoOf(results[1]?.valueText);
  },
  lock: async (client, name) => {
    const lock = await client.lock(`locks/${name}`, { waitMs: 0, ttlMs: 1000 });
    const { results } = await client.transaction({ whileHeld: lock }).then(operations.get("who"));
    await lock.release();
    return whoOf(results[0]?.valueText);
  },
  watch: async (client, _, signal) => {
    for await (const { events } of client.watch({ key: "who", from: 1, signal }))
      return events[0].record.valueText;
  },
  cache: async (client) => {
    using cache = await client.cache({ prefix: "who" });
    return whoOf(cache.get("who"));
  },
};

async function run(seed: number) {
  const { world, first, others } = await split(seed);
  const { prng, clock } = world;
  const sleep = (ms: number) => new Promise((resume) => clock.after(ms, resume));
  for (const [machines, who] of [
    [[first], "the lone cluster"],
    [others, "the old cluster"],
  ]) {
    const client = clientOf(world, machines);
    await world.wait(client.put("who", who).then(() => client.close()));
  }
  await world.run(100);

  const done = new AbortController();
  let refusals = 0;
  const use = async (name: number) => {
    const machines = prng.chance(2, 3) ? world.machines : world.machines.toReversed();
    const host = prng.pick(spellings);
    const addresses = machines.map(({ address }) => ({
      address: { ...address, host: prng.chance(1, 4) ? prng.pick(spellings) : host },
    }));
    const client = clientOf(world, addresses, {
      timeoutMs: prng.pick([250, 1000]),
      pinned: prng.chance(1, 8),
    });
    const seen = new Map<string, string>();
    await sleep(prng.int(0, 2000));
    while (!done.signal.aborted) {
      const call = prng.chance(1, 3) ? "awaited status" : prng.pick(Object.keys(calls));
      try {
        const who = await calls[call](client, name, done.signal);
        if (who !== undefined && !seen.has(who)) seen.set(who, `${call} at ${clock.monotonicMs()} ms`);
      } catch (error) {
        if (!(error instanceof KVError)) throw error;
        if (error.code === "TwoClusters") refusals++;
      }
      await sleep(prng.int(1, 60));
    }
    await client.close();
    return seen;
  };
  const clients = Promise.all(Array.from({ length: clientCount }, (_, name) => use(name)));

  for (let count = 0; count < faultCount; count++) {
    await world.run(prng.int(200, 700));
    const machine = prng.pick(world.machines);
    const fault = prng.pick(["crash", "stop", "mute", "connections"]);
    if (fault === "crash") machine.crash();
    else if (fault === "stop") await machine.stop();
    else if (fault === "mute") machine.mute(true);
    else world.net.reset(machine.address.port);
    await world.run(prng.int(50, 800));
    if (machine.isRunning) machine.mute(false);
    else {
      if (machine === first && prng.chance(1, 4)) machine.disk = new CrashDisk();
      machine.start(alone(machine));
    }
  }
  await world.until(() => others.every(isReady), "the old cluster serves");
  await world.run(500);
  done.abort();
  return { seen: await world.wait(clients), refusals };
}

const firstSeed = chooseSeed(1);
const seeds = Array.from(
  { length: process.env["SEED"] ? 1 : repetitions(6, 200) },
  (_, at) => firstSeed + at,
);

test.each(seeds)("a client keeps to one cluster (SEED=%d)", async (seed) => {
  using _warnings = spyOn(process, "emitWarning").mockImplementation(() => {});
  const { seen, refusals } = await run(seed);
  expect(seen.filter(({ size }) => size > 1)).toEqual([]);
  expect(seen.filter(({ size }) => size === 1).length + refusals).toBeGreaterThan(clientCount / 2);
});

import { expect, spyOn, test } from "bun:test";
import { operations } from "../../../src/client/kv-client.ts";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ColdRead } from "../../../src/lib/cold-read.ts";
import { Reservation } from "../../../src/rpc/memory/reservation.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { metric } from "../../support/simulated/scrape.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: a read that waits for the disk holds up nobody but its own client, and the commands behind its own command.
// Method: whole servers in memory, whose reads of tables end when the test says so.

const textOf = (at) => `${at}`.repeat(3000).slice(0, 3000);

const names = Array.from({ length: 20 }, (_, at) => `cold/${at}`).sort();
const namesOf = (records) => records.map((record) => record?.keyText);

async function started(limits) {
  const world = new World(3, 1, limits);
  world.start();
  const client = world.client(60_000);
  for (let at = 0; at < 20; at++) await world.wait(client.put(`cold/${at}`, textOf(at)));
  for (const machine of world.machines) await machine.stop();
  world.start();
  await world.wait(client.put("warm", "1"));
  const fetches = [];
  for (const { tables } of world.machines) tables.fetchLater = (fetch) => fetches.push(fetch) > 0;
  /** Lets the disks answer until the promise is settled. */
  const withDisks = async (promise) => {
    let isSettled = false;
    promise.finally(() => (isSettled = true));
    while (!isSettled) {
      fetches.shift()?.();
      await world.run(1);
    }
    return promise;
  };
  return { world, client, fetches, withDisks };
}

async function firstEvents(watch, count) {
  const values = [];
  for await (const { events } of watch) if (values.push(events[0].record.value.length) === count) break;
  return values;
}

test.each([
  ["get", (client) => client.get("cold/7"), textOf(7)],
  ["count", (client) => client.count({ prefix: "cold/" }), 20],
  ["scan", async (client) => (await Array.fromAsync(client.scan({ prefix: "cold/" }))).length, 20],
  [
    "reverse scan",
    (client) => client.scan({ prefix: "cold/", reverse: true }).toArray().then(namesOf),
    names.toReversed(),
  ],
  ["list of keys", (client) => client.getMany(names).then(namesOf), names],
  [
    "transaction that only reads",
    async (client) => (await client.transaction().then(operations.count({ prefix: "cold/" }))).results,
    [20],
  ],
  ["watch", (client) => firstEvents(client.watch({ prefix: "cold/", from: 2 }), 20), Array(20).fill(3000)],
])("a cold %s waits alone", async (_, ask, wanted) => {
  const { world, client, fetches, withDisks } = await started();
  const [other, leader] = [world.client(60_000), world.leader];
  const cold = ask(other);
  await world.until(() => fetches.length > 0, "the read is cold");
  await world.run(900);
  await world.wait(client.put("warm", "2"));
  expect(await world.wait(client.get("warm"))).toBe("2");
  expect(await withDisks(cold)).toEqual(wanted);
  expect(world.leader).toBe(leader);
  await world.stop();
});

test("while a command waits for the disk, the loop goes on, and later commands keep their order", async () => {
  const { world, client, fetches, withDisks } = await started();
  const leader = world.leader;
  const done = Promise.all([
    client.delete("cold/3"),
    client.putIfAbsent("cold/3", "new"),
    client.putIfAbsent("cold/19", "new"),
  ]);
  await world.until(() => fetches.length === 3, "each member waits");
  await world.run(900);
  expect([world.leader, fetches.length]).toEqual([leader, 3]);
  expect(await withDisks(done)).toEqual([true, true, false]);
  await world.stop();
});

test("compaction of the history and the sweep of expiry times get on without waiting for the disk", async () => {
  const world = new World(1);
  const [machine] = world.machines;
  const settings = { history: { ...defaultHistory, revisions: 10, leastMs: 1200 } };
  machine.start({ history: { ...defaultHistory, automatic: false } });
  const client = world.client(60_000);
  for (let at = 0; at < 400; at++)
    await world.wait(client.put(`${at % 8}`, textOf(at), { ttlMs: 1e9 - at * 1e6 }));
  await machine.stop();
  machine.start(settings);
  let fetchCount = 0;
  machine.tables.fetchLater = (fetch) => Boolean(world.clock.after(5, fetch), fetchCount++);
  await world.until(() => world.leader !== undefined, "it leads");
  await world.until(() => metric(machine, "compact_revision") > 300, "the history is compacted");
  await world.run(12_000);
  expect(fetchCount).toBeGreaterThan(1);
  expect(machine.tables.blockedReads).toBe(0);
  await world.stop();
});

test("over the quota, a sweep that waits for the disk gives the space of deleted keys back", async () => {
  const world = new World(1, 1, { segmentBytes: 32 * 1024 });
  const [machine] = world.machines;
  const history = { ...defaultHistory, leastMs: 600 };
  machine.start({ history });
  const client = world.client(60_000);
  const keys = Array.from({ length: 3_000 }, (_, at) => `k${at}-${world.prng.u32()}`.padEnd(200, "."));
  await world.wait(
    client.batch(keys.map((key) => ({ type: "put", key, value: "", ttlMs: 30 * 86_400_000 }))),
  );
  await machine.stop();
  machine.start({ history, limits: { ...machine.config.limits, quotaBytes: 256 * 1024 } });
  let fetchCount = 0;
  machine.tables.fetchLater = (fetch) => Boolean(world.clock.after(5, fetch), fetchCount++);
  await world.wait(client.batch(keys.slice(1).map((key) => ({ type: "delete", key }))));
  // The deletions of the newest revision stay, for watches.
  await world.wait(client.delete(keys[0]));
  expect(metric(machine, "quota_exceeded")).toBe(1);
  const fetchesOfDeletes = fetchCount;
  await world.until(() => metric(machine, "quota_exceeded") === 0, "the space returns", 60_000);
  expect(fetchCount).toBeGreaterThan(fetchesOfDeletes);
  await world.wait(client.put("new", "v"));
  await world.stop();
});

test("a cold read counts as a request and as memory while it waits, and no longer", async () => {
  const { world, fetches, withDisks } = await started({ requestsInFlight: 4 });
  const memory = new Reservation();
  const requester = {
    source: { ...ownSource, memory },
    timeoutMs: 100,
    isGone: false,
  };
  for (const name of [11, 14, 17, 2, 5].map((at) => `cold/${at}`)) {
    const read = world.leader.server.services.member.db.get(requester, toUtf8(name));
    await world.until(() => fetches.length > 0, "the read is cold", 50);
    expect(memory.bytes).toBeGreaterThan(0);
    await withDisks(read);
    expect(memory.bytes).toBe(0);
  }
  await world.stop();
});

test("a read and a command end although their fetched bytes are always gone again", async () => {
  const { world } = await started();
  const client = world.client(1_000);
  using _ = spyOn(Store.prototype, "withoutBlocking").mockImplementation(() => {
    const cold = new ColdRead();
    world.clock.after(1, () => cold.fetched());
    return cold;
  });
  expect(await world.wait(client.get("cold/7"))).toBe(textOf(7));
  expect(await world.wait(client.delete("cold/7"))).toBe(true);
  await world.stop();
});

test("a watcher that is behind asks the disk for the values of many events at once", async () => {
  const { world, client, fetches } = await started();
  let [values, waits] = [undefined, 0];
  void firstEvents(client.watch({ prefix: "cold/", from: 1 }), 20).then((all) => (values = all));
  for (; values === undefined && waits < 100; waits++) {
    for (const fetch of fetches.splice(0)) fetch();
    await world.run(20);
  }
  expect(values).toEqual(Array(20).fill(3000));
  expect(waits).toBeLessThan(10);
  await world.stop();
});

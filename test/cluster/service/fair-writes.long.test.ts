import { afterEach, describe, expect, mock, spyOn, test } from "bun:test";
import { StateMachine } from "../../../src/kv/state-machine.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: a flood of writes does not take the cluster from other clients, and that costs nobody a write or much throughput.

let world;
let cost;
/** How long the members have applied entries. */
let busyMs;

function stop() {
  mock.restore();
  for (const machine of world?.machines ?? []) machine.crash();
  world = undefined;
}
afterEach(stop);

/** Starts three members that share one CPU. Applying a key takes each of them `keyMs`. */
async function start({ keyMs = 0, syncMs = 0 }) {
  cost = { keyMs };
  busyMs = 0;
  world = new World(3);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(200);
  for (const machine of world.machines) machine.syncMs = syncMs;
  const { applyCommand } = StateMachine.prototype;
  spyOn(StateMachine.prototype, "applyCommand").mockImplementation(function (index, data) {
    const ms = cost.keyMs * (data.length > 1000 ? keys.length : 1);
    busyMs += ms;
    world.clock.standStill(ms);
    return applyCommand.call(this, index, data);
  });
}

const now = () => world.clock.monotonicMs();
const sleep = (ms) => new Promise((resume) => world.clock.after(ms, resume));
const pass = (ms) => world.wait(sleep(ms));
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const leader = () => world.leader;
const follower = () => world.machines.find((machine) => machine !== world.leader);
/** A batch of these keys has a little more than 1,000 bytes. */
const keys = times(100, (at) => `k/${100 + at}`);
const puts = keys.map((key) => ({
  type: "put",
  key: toUtf8(key),
  value: toUtf8("v"),
  returnsPrevious: false,
}));
const transaction = { continuesAfterFailure: false, comparisons: [], ifTrue: puts, ifFalse: [] };

/** A connection of the library, which goes to the leader. */
function library(timeoutMs = 10_000) {
  const client = world.client(timeoutMs);
  return {
    put: () => client.put("quiet", "v"),
    get: () => client.get("quiet"),
    batch: () => client.batch(keys.map((key) => ({ type: "put", key, value: "v" }))),
  };
}

/** A connection to the etcd port of a member, as the service sees it. */
function adapter(machine, timeoutMs = 7000) {
  const { db } = machine.server.services.member;
  const caller = { source: { ...ownSource }, timeoutMs, isGone: false };
  return {
    db,
    caller,
    put: () => db.put(caller, toUtf8("quiet"), toUtf8("v")),
    get: () => db.get(caller, toUtf8("quiet")),
    batch: () => db.transact(caller, transaction),
  };
}

/** Repeats the calls until the test ends. */
function flood(calls, counts = { done: 0, failures: [] }) {
  const own = world;
  for (const call of calls)
    void (async () => {
      while (world === own)
        await call().then(
          () => counts.done++,
          (error) => counts.failures.push(error.message),
        );
    })();
  return counts;
}

async function rateOf(counts, during) {
  const [before, beganMs] = [counts.done, now()];
  await world.wait(during);
  expect(counts.failures).toEqual([]);
  return (counts.done - before) / (now() - beganMs);
}

/** Returns the sorted latencies of puts and gets. */
async function latenciesOf(client, ms) {
  const all = [];
  for (const endMs = now() + ms; now() < endMs; await sleep(5)) {
    const beganMs = now();
    await (all.length % 2 === 0 ? client.put() : client.get());
    all.push(now() - beganMs);
  }
  return all.sort((a, b) => a - b);
}

const batches = (client, count = 200) => times(count, () => client.batch);
const manyConnections = () => times(50, () => library()).flatMap(({ put }) => times(100, () => put));

describe("beside a flood with at least 600 ms of work, another client waits little, and the CPU stays busy", () => {
  test.each([
    ["the library", () => batches(library()), library, 0.01],
    ["the library, whose attempts time out", () => batches(library()), library, 0.03],
    ["50 connections", manyConnections, library, 0.04],
    ["the leader's etcd port", () => batches(adapter(leader())), () => adapter(follower()), 0.01],
    ["a follower", () => batches(adapter(follower())), () => adapter(leader()), 0.01],
    ["the same follower", () => batches(adapter(follower())), () => adapter(follower()), 0.01],
    [
      "all members",
      () => world.machines.flatMap((each) => batches(adapter(each), 70)),
      () => adapter(follower()),
      0.01,
    ],
  ])("through %s", async (_, calls, connect, keyMs) => {
    await start({ keyMs });
    const quiet = connect();
    await world.wait(quiet.put());
    const counts = flood(calls());
    const beganMs = now();
    const all = await world.wait(latenciesOf(quiet, keyMs === 0.03 ? 3500 : 1200));
    expect(counts.failures).toEqual([]);
    // That is the time of 1,500 and 3,000 keys on the three members. The floods have 5,000 or 20,000 keys.
    expect(all[all.length >> 1]).toBeLessThan(4500 * keyMs + 30);
    expect(all.at(-1)).toBeLessThan(9000 * keyMs + 100);
    expect(busyMs / (now() - beganMs)).toBeGreaterThan(0.8);
  });
});

test("the leader does not treat the many clients of a follower as one flood", async () => {
  await start({ keyMs: 0.04 });
  const counts = flood(manyConnections());
  await pass(200);
  const clients = times(100, () => adapter(follower()));
  const all = (await world.wait(Promise.all(clients.map((each) => latenciesOf(each, 1))))).flat();
  expect(Math.max(...all)).toBeLessThan(300);
  expect(counts.failures).toEqual([]);
});

test("with syncs of 20 ms, equal clients are as fast as one client that makes all their calls", async () => {
  const rates = [];
  for (const connections of [1, 8]) {
    await start({ syncMs: 20 });
    const clients = times(connections, () => adapter(leader()));
    const calls = times(24, (at) => clients[at % connections].batch);
    const counts = flood(calls);
    // Callers that all began at once would share every sync, which real ones do not.
    await pass(10);
    flood(calls, counts);
    await pass(300);
    rates.push(await rateOf(counts, sleep(600)));
    stop();
  }
  expect(rates[1] / rates[0]).toBeGreaterThan(0.9);
});

test("the window widens when the disks become slow during a flood", async () => {
  await start({ keyMs: 0.01 });
  const counts = flood([...batches(adapter(leader()), 30), ...batches(adapter(leader()), 30)]);
  await pass(300);
  cost.keyMs = 0;
  for (const machine of world.machines) machine.syncMs = 60;
  await pass(4000);
  // All 60 batches get through in the time of four syncs. The smallest window has 7.
  expect(await rateOf(counts, sleep(1000))).toBeGreaterThan(60 / 240);
});

test("on slow disks, the first burst beside a quiet client takes few round trips", async () => {
  const tookMs = [];
  for (const hasNeighbour of [false, true]) {
    await start({ syncMs: 200 });
    const loud = adapter(leader());
    await world.wait((hasNeighbour ? adapter(leader()) : loud).put());
    const beganMs = now();
    await world.wait(Promise.all(times(400, loud.batch)));
    tookMs.push(now() - beganMs);
    stop();
  }
  expect(tookMs[1] / tookMs[0]).toBeLessThan(2.75);
});

test("held writes meet their deadline and keep their order, although the window is far too small", async () => {
  await start({});
  const [loud, quiet] = [adapter(leader(), 1500), adapter(leader())];
  await world.wait(quiet.put());
  for (const machine of world.machines) machine.syncMs = 200;
  const answers = await world.wait(Promise.all(times(100, loud.batch)));
  expect(answers.map(({ revision }) => revision - answers[0].revision)).toEqual(times(100, (at) => at));
});

test("a renewal does not wait behind the held writes of its connection", async () => {
  await start({ keyMs: 0.01 });
  const [{ db, caller, batch }, lease] = [adapter(leader()), "00000000000000a1"];
  await world.wait(db.transact(caller, { ...transaction, ifTrue: [{ type: "grant", lease, ttlMs: 5000 }] }));
  await world.wait(adapter(leader()).put());
  const counts = flood(times(200, () => batch));
  expect((await world.wait(db.renew(caller, lease))).ttlMs).toBe(5000);
  expect(counts.done).toBeLessThan(30);
});

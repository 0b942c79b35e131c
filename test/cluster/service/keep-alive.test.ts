// Goal: keep-alive streams that renew by a timer share their log entries, and no other caller waits for that.
// Method: real members in virtual time. The test is the transport of the streams.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { grant, leaseMethods } from "../../../src/protocols/etcd/lease-methods.ts";
import { ownSource } from "../../../src/service/caller.ts";
import { World } from "../../support/simulated/world.ts";

const world = new World(3);
const sleep = (ms) => new Promise((resume) => world.clock.after(ms, resume));
const applied = () => world.leader.server.services.member.status.indexes.applied;
const ID = 7n;

function callAt({ server: { services } }, send = () => {}) {
  const host = { services: {}, settings: {}, env: { clock: world.clock } };
  const fail = (error) => expect.unreachable(error);
  return { source: ownSource, timeoutMs: 5000, host, db: services.member.db, header: () => ({}), send, fail };
}

/** Returns a function that renews on a new stream, and resolves with the milliseconds until the answer. */
function streamAt(machine) {
  const waiting = [];
  const method = leaseMethods.find(({ name }) => name.endsWith("/LeaseKeepAlive"));
  const stream = method.open(callAt(machine, (response) => waiting.shift()(response)));
  return async () => {
    const beganMs = world.clock.monotonicMs();
    const answer = new Promise((resolve) => waiting.push(resolve));
    stream.receive({ ID });
    expect(await answer).toMatchObject({ ID, TTL: 60n });
    return world.clock.monotonicMs() - beganMs;
  };
}

/** 250 streams renew twice each, one stream every 2 ms. Resolves with the longest renewal and the number of entries. */
async function renewByTimers(streams) {
  const [before, times] = [applied(), []];
  for (const renew of streams) {
    times.push(renew(), renew());
    await sleep(2);
  }
  return { longestMs: Math.max(...(await Promise.all(times))), entries: applied() - before };
}

async function openStreams(machine) {
  const streams = Array.from({ length: 250 }, () => streamAt(machine));
  return { streams, first: await renewByTimers(streams) };
}

beforeAll(async () => {
  world.start();
  await world.until(() => world.leader?.server.services.member.status.isLeading, "a leader");
  await world.wait(grant(callAt(world.leader), ID, 60n));
});
afterAll(() => world.stop());

const machines = {
  leader: () => world.leader,
  follower: () => world.machines.find((machine) => machine !== world.leader),
};

test.each(Object.keys(machines))(
  "at a %s, renewals after a pause share an entry every 20 ms",
  async (role) => {
    const { streams, first } = await world.wait(openStreams(machines[role]()));
    expect(first.entries).toBeGreaterThan(100);
    const { entries, longestMs } = await world.wait(renewByTimers(streams));
    // The simulated network delivers a follower's requests in small pieces, which the leader proposes as they come.
    expect(entries).toBeLessThanOrEqual(role === "leader" ? 27 : first.entries / 2);
    expect(longestMs).toBeLessThanOrEqual(20 + first.longestMs);
  },
);

test.each([
  ["one stream", () => streamAt(world.leader)],
  ["a new stream each time", () => () => streamAt(world.leader)()],
])("a caller that renews in a loop on %s does not wait for the others", async (_, open) => {
  const { streams, first } = await world.wait(openStreams(world.leader));
  const [renew, others, times] = [open(), renewByTimers(streams), []];
  while (times.length < 25) times.push(await world.wait(renew()));
  await world.wait(others);
  expect(Math.max(...times)).toBeLessThanOrEqual(first.longestMs);
  expect(first.longestMs).toBeLessThan(15);
});

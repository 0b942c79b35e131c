// Goal: independent clients share the log entries of their renewals, and callers that renew in loops do not wait for that.
import { afterEach, expect, test } from "bun:test";
import { ownSource } from "../../../src/service/caller.ts";
import { World } from "../../support/simulated/world.ts";

const caller = { source: ownSource, timeoutMs: 5000, isGone: false };
let world: World;
afterEach(() => world.stop());

const member = () => world.leader.server.services.member;
const sleep = (ms) => new Promise((resume) => world.clock.after(ms, resume));

async function start(ttlMs) {
  world = new World(3);
  world.start();
  await world.until(() => world.leader?.server.services.member.status.isLeading, "a leader");
  const lease = "1000000000000001";
  const ifTrue = [{ type: "grant", lease, ttlMs }];
  const grant = { continuesAfterFailure: false, comparisons: [], ifTrue, ifFalse: [] };
  await world.wait(member().db.transact(caller, grant));
  /** Returns the milliseconds that the renewal has taken. */
  return async () => {
    const beganMs = world.clock.monotonicMs();
    expect((await member().db.renew(caller, lease)).ttlMs).toBe(ttlMs);
    return world.clock.monotonicMs() - beganMs;
  };
}

/** Renews five times every 2 ms for a second, without waiting for the answers. */
async function crowd(renew) {
  const applied = () => member().status.indexes.applied;
  const [before, all] = [applied(), []];
  for (let burst = 0; burst < 500; burst++, await sleep(2)) all.push(...Array.from({ length: 5 }, renew));
  return { longestMs: Math.max(...(await Promise.all(all))), entries: applied() - before };
}

async function loop(renew) {
  const times = [];
  while (times.length < 50) times.push(await renew());
  return times;
}

test("the renewals of many independent clients share few entries, and wait at most 20 ms for that", async () => {
  const renew = await start(10_000);
  const usualMs = Math.max(...(await world.wait(loop(renew))));
  const { entries, longestMs } = await world.wait(crowd(renew));
  expect(entries).toBeLessThan(100);
  expect(longestMs).toBeLessThanOrEqual(20 + 2 * usualMs);
});

test("the renewals of a lease with less than a second left never wait", async () => {
  const renew = await start(900);
  expect((await world.wait(crowd(renew))).entries).toBeGreaterThanOrEqual(500);
});

test.each([1, 4, 64])("%i callers that renew in loops wait at most once after a crowd", async (callers) => {
  const renew = await start(10_000);
  const usualMs = Math.max(...(await world.wait(loop(renew))));
  await world.wait(crowd(renew));
  for (const times of await world.wait(Promise.all(Array.from({ length: callers }, () => loop(renew)))))
    expect(Math.max(...times.slice(2, -2))).toBeLessThanOrEqual(2 * usualMs);
});

import { expect, test } from "bun:test";
import { restTicksOf, Ticker } from "../../../src/replica/ticker.ts";
import { shortTimings } from "../../support/short-timings.ts";
import { CostlyClock } from "./driver-bench.ts";

function restingTicker(node = { isBusy: false, follows: false }) {
  const clock = new CostlyClock();
  const seen = { wakes: 0, ticks: 0, overslept: 0 };
  const ticker = new Ticker({
    clock,
    tickMs: 10,
    restTicks: 5,
    woke: () => seen.wakes++,
    overslept: (ticks) => (seen.overslept = ticks),
    isBusy: () => node.isBusy,
    expectsHeartbeats: () => node.follows,
    tick: (count) => (seen.ticks += count),
  });
  clock.run(1000);
  const after = (ms) => {
    Object.assign(seen, { wakes: 0, ticks: 0 });
    clock.run(ms);
    return { ...seen };
  };
  const suspend = (ms) => {
    clock.costMs = ms;
    clock.monotonicMs();
    clock.costMs = 0;
  };
  return { clock, ticker, after, suspend };
}

test("a resting node gets all its ticks in a fifth of the wakes", () => {
  expect(restingTicker().after(1000)).toEqual({ wakes: 20, ticks: 100, overslept: 0 });
});

test("a woken node gets each tick in time, and rests again later", () => {
  const { ticker, after } = restingTicker();
  after(23);
  ticker.wake();
  expect(after(10)).toMatchObject({ wakes: 1, ticks: 1 });
  expect(after(490)).toMatchObject({ wakes: 49, ticks: 49 });
  expect(after(500)).toMatchObject({ wakes: 10, ticks: 50 });
});

test("a rest is no suspension, and a message after a suspension does not hide it", () => {
  const { clock, ticker, after, suspend } = restingTicker();
  after(49);
  expect(ticker.workedAtMs).toBe(clock.monotonicMs());
  suspend(400);
  ticker.wake();
  expect(clock.monotonicMs() - ticker.workedAtMs).toBe(449);
  expect(after(2)).toEqual({ wakes: 1, ticks: 1, overslept: 45 });
});

test("a stopped ticker cannot be woken", () => {
  const { ticker, after } = restingTicker();
  ticker.stop();
  ticker.wake();
  expect(after(1000)).toMatchObject({ wakes: 0 });
});

test("groups of ticks stay far below the room between a heartbeat and an election", () => {
  expect(restTicksOf(shortTimings)).toBe(5);
  expect(restTicksOf({ ...shortTimings, heartbeatMs: 200 })).toBe(2);
  expect(restTicksOf({ ...shortTimings, heartbeatMs: 290 })).toBe(1);
});

test("a request that a wake finds under way gets one tick, and the others follow when it has ended", () => {
  const node = { isBusy: false };
  const { after } = restingTicker(node);
  node.isBusy = true;
  expect(after(50)).toMatchObject({ wakes: 1, ticks: 1 });
  node.isBusy = false;
  expect(after(10)).toMatchObject({ wakes: 1, ticks: 5 });
  expect(after(500)).toMatchObject({ wakes: 10, ticks: 50 });
});

test("work that lasts ends the rest, and gets no tick that passed before it", () => {
  const node = { isBusy: false };
  const { after } = restingTicker(node);
  node.isBusy = true;
  expect(after(100)).toMatchObject({ wakes: 6, ticks: 6 });
  node.isBusy = false;
  expect(after(100)).toMatchObject({ wakes: 10, ticks: 10 });
});

test("a resting follower needs no timer while heartbeats come, and counts a silence tick by tick", () => {
  const { ticker, after } = restingTicker({ isBusy: false, follows: true });
  const timerWakes = Array.from({ length: 40 }, () => {
    const { wakes } = after(50);
    ticker.heardLeader();
    return wakes;
  });
  expect(timerWakes.slice(20)).toEqual(Array(20).fill(0));
  after(20);
  ticker.heardLeader();
  expect(after(100)).toMatchObject({ ticks: 10 });
  expect(after(2000)).toMatchObject({ wakes: 200, ticks: 200 });
});

test("late timers do not stretch the wait for a silent leader, and a suspension does not end it", () => {
  const { after, suspend } = restingTicker({ isBusy: false, follows: true });
  let ticks = 0;
  for (let wakes = 0; wakes < 20; wakes++) {
    suspend(5);
    ticks += after(10).ticks;
  }
  expect(ticks).toBe(30);
  suspend(5000);
  expect(after(12).ticks).toBe(5);
});

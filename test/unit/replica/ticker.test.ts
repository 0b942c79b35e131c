import { expect, test } from "bun:test";
import { shortTimings } from "../../../src/config/defaults.ts";
import { restTicksOf, Ticker } from "../../../src/replica/ticker.ts";
import { CostlyClock } from "./driver-bench.ts";

function restingTicker() {
  const clock = new CostlyClock();
  const seen = { wakes: 0, ticks: 0, overslept: 0 };
  const ticker = new Ticker({
    clock,
    tickMs: 10,
    restTicks: 5,
    woke: () => seen.wakes++,
    overslept: (ticks) => (seen.overslept = ticks),
    tick: () => seen.ticks++,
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

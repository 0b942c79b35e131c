import { expect, test } from "bun:test";
import { Backoff, backoffMs } from "../../../src/env/tasks/backoff.ts";
import { Scope, Task } from "../../../src/env/tasks/scope.ts";
import { singleFlight } from "../../../src/env/tasks/single-flight.ts";
import { pollUntil, withTimeout } from "../../../src/env/tasks/waits.ts";
import { Wakeup } from "../../../src/env/tasks/wakeup.ts";
import { BackgroundJobs } from "../../../src/replica/background-jobs.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

async function pass(clock: ManualClock, ms: number): Promise<void> {
  for (let passed = 0; passed <= ms; passed++) {
    for (let turn = 0; turn < 10; turn++) await undefined;
    if (passed < ms) clock.run(1);
  }
}

test("closing a scope cancels its timers and tasks, ends its sleeps, and closes the scopes within it", async () => {
  const clock = new ManualClock();
  const node = new Scope(clock);
  const leadership = new Scope(node);
  const ran = [];
  node.every(10, () => ran.push("node"));
  leadership.every(15, () => ran.push("leadership"));
  leadership.after(100, () => ran.push("late"));
  const sleeps = [leadership.sleep(5), leadership.sleep(100)];
  clock.run(20);
  node.close();
  leadership.after(1, () => ran.push("after the close"));
  expect(clock.pendingCount).toBe(0);
  expect(ran).toEqual(["node", "leadership", "node"]);
  expect(await Promise.all([...sleeps, node.sleep(1)])).toEqual([true, false, false]);
  expect(new Scope(node).isClosed).toBe(true);
});

test("a scope that closes by itself leaves its parent open, and runs each cleanup once, in order", () => {
  const parent = new Scope(new ManualClock());
  const [scope, ran] = [new Scope(parent), []];
  scope.onClose(() => ran.push(1));
  scope.onClose(() => ran.push("cancelled")).cancel();
  scope.onClose(() => ran.push(2) && scope.close());
  scope.close();
  expect(parent.isClosed).toBe(false);
  parent.close();
  expect(ran).toEqual([1, 2]);
});

test("a task takes one step at a time, rests when told to, and plans no step after a cancel or a close", async () => {
  const clock = new ManualClock();
  const [scope, began] = [new Scope(clock), []];
  let pauseMs = 10;
  const task = new Task(scope, async () => {
    began.push(clock.monotonicMs());
    await scope.sleep(5);
    return pauseMs;
  }).start(1);
  await pass(clock, 3);
  task.start(1);
  await pass(clock, 15);
  pauseMs = undefined;
  await pass(clock, 82);
  expect(began).toEqual([1, 16]);
  pauseMs = 10;
  task.run();
  task.cancel();
  await pass(clock, 100);
  task.start(50).run();
  scope.close();
  task.run();
  await pass(clock, 100);
  expect(began).toEqual([1, 16, 100, 200]);
});

test("a restart replaces the planned step, also from within a step", async () => {
  const [clock, began] = [new ManualClock(), []];
  const task = new Task(clock, () => {
    if (began.push(clock.monotonicMs()) === 1) task.restart(7);
  }).start(5);
  task.restart(20);
  await pass(clock, 100);
  expect(began).toEqual([20, 27]);
});

test("calls during a run share its result, and a call after a failure starts a new run", async () => {
  let runs = 0;
  const ask = singleFlight(async () => (++runs === 1 ? Promise.reject("failed") : runs));
  expect(await Promise.all([ask().catch(String), ask().catch(String)])).toEqual(["failed", "failed"]);
  expect(await Promise.all([ask(), ask()])).toEqual([2, 2]);
});

test("no job ticks after another one has stopped the node, and a later tick is a bug", () => {
  const [jobs, ran] = [new BackgroundJobs(new ManualClock()), []];
  jobs.add({ tick: () => jobs.close() });
  jobs.add({ tick: () => ran.push("tick"), stop: () => ran.push("stop") });
  jobs.tick();
  expect(ran).toEqual(["stop"]);
  expect(() => jobs.tick()).toThrow("nothing runs after its scope has closed");
  expect(() => jobs.add({})).toThrow("nothing runs after its scope has closed");
});

test("a wait ends when its condition holds at a wake, or with its time, its signal or its scope", async () => {
  const clock = new ManualClock();
  const [scope, caller] = [new Scope(clock), new AbortController()];
  const wakeup = new Wakeup(scope);
  let level = 0;
  const waits = [
    wakeup.until(() => level >= 1, 50),
    wakeup.until(() => level >= 2, 5),
    wakeup.until(() => level >= 2, 50, caller.signal),
    wakeup.until(() => level >= 2, 50, caller.signal),
    wakeup.until(() => level >= 3, 50),
  ];
  level = 1;
  wakeup.wake();
  caller.abort();
  await pass(clock, 10);
  level = 2;
  wakeup.wake();
  scope.close();
  expect(await Promise.all(waits)).toEqual([true, false, false, false, false]);
  expect(clock.pendingCount).toBe(0);
});

test("a wake between two pauses cuts only the next one short", async () => {
  const clock = new ManualClock();
  const wakeup = new Wakeup(new Scope(clock));
  wakeup.wake();
  await wakeup.sleep(100);
  const woke = wakeup.sleep(7).then(() => clock.monotonicMs());
  await pass(clock, 10);
  expect(await woke).toBe(7);
});

test("a timeout and a poll leave no timer behind", async () => {
  const clock = new ManualClock();
  expect(await withTimeout(clock, 10, Promise.resolve("done"))).toBe("done");
  await expect(withTimeout(clock, 10, Promise.reject(new Error("failed")))).rejects.toThrow("failed");
  expect(clock.pendingCount).toBe(0);
  const outcomes = Promise.all([
    withTimeout(clock, 10, new Promise(() => {})),
    pollUntil(clock, () => clock.monotonicMs() >= 6, 3, 10),
    pollUntil(clock, () => clock.monotonicMs() >= 15, 3, 10),
  ]);
  await pass(clock, 20);
  expect(await outcomes).toEqual([undefined, true, false]);
  expect(clock.pendingCount).toBe(0);
});

test("a backoff doubles up to its limit, and begins anew after a reset", () => {
  const backoff = new Backoff(20, 100);
  expect([0, 1, 2, 3].map(() => backoff.next())).toEqual([20, 40, 80, 100]);
  expect([0, 1, 2, 3, 5000].map((count) => backoffMs(20, 100, count))).toEqual([20, 40, 80, 100, 100]);
  expect(backoff.next(1000)).toBe(200);
  backoff.pause(7);
  expect(backoff.untilMs).toBe(107);
  backoff.reset();
  expect([backoff.untilMs, backoff.next()]).toEqual([-Infinity, 20]);
});

/** Goal: the figures of `kvraft bench` are true. A server with known delays answers in virtual time. */
import { expect, test } from "bun:test";
import { Latencies } from "../../../src/cli/bench/latencies.ts";
import { Load } from "../../../src/cli/bench/load.ts";
import { Workload, type WorkloadOptions } from "../../../src/cli/bench/workload.ts";
import { KVError } from "../../../src/client/kv-error.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

/** Runs 4 clients on 2 connections for 2 s. `delayOf` gives the delay of each reply, and `error` makes it a failure. */
async function run(rate: number | undefined, delayOf: (nowMs: number) => number, error?: Error) {
  const clock = new ManualClock();
  const connections = [{ sent: 0 }, { sent: 0 }];
  const send = (_: string, connection: { sent: number }) =>
    new Promise<void>((resolve, reject) => {
      connection.sent++;
      clock.after(delayOf(clock.monotonicMs()), () => (error === undefined ? resolve() : reject(error)));
    });
  const load = new Load({ clock, workload: { nextKind: () => "put", send }, connections, clients: 4, rate });
  const result = load.run(2);
  result.catch(() => {});
  while (clock.monotonicMs() < 3000) {
    clock.run(1);
    for (let step = 0; step < 3; step++) await Promise.resolve();
  }
  expect(clock.pendingCount).toBe(0);
  return { ...(await result), connections };
}

const pausesForASecond = (nowMs: number) => (nowMs >= 500 && nowMs < 1500 ? 1500 - nowMs : 1);

test("without a rate, each client sends as soon as it has its reply", async () => {
  const connections = [{ sent: 400 }, { sent: 400 }];
  expect(await run(undefined, () => 10)).toMatchObject({
    operations: 800,
    perSecond: 400,
    p99Ms: 10,
    connections,
  });
});

test("with a rate, a pause of the servers shows in all requests that it has delayed", async () => {
  expect((await run(undefined, pausesForASecond)).p99Ms).toBeLessThan(1.02);
  const result = await run(100, pausesForASecond);
  expect(result).toMatchObject({ operations: 201, unsent: 0, worstMs: 1000 });
  expect(result.p90Ms).toBeWithin(795, 820);
});

test("a rate that the servers cannot reach ends in time, and counts the requests that still wait", async () => {
  const result = await run(1e8, () => 10);
  expect(result).toMatchObject({ operations: 800, unsent: 2e8 - 800, seconds: expect.closeTo(2) });
  expect(result.p90Ms).toBeWithin(1795, 1820);
});

test("a timeout counts as a failure and as latency, and a refusal ends the run", async () => {
  const result = await run(undefined, () => 600, new KVError("unknown", "Deadline", "late"));
  expect(result).toMatchObject({ operations: 0, failures: 16, perSecond: 0 });
  expect(result.p50Ms).toBeWithin(600, 610);
  const refusal = new KVError("refused", "ErrTooLarge", "too large");
  expect(await run(undefined, () => 1, refusal).catch((error) => error)).toBe(refusal);
});

test("a percentile is never too low, and at most 1 % too high", () => {
  const latencies = new Latencies();
  expect([latencies.summary().p99Ms, latencies.bars()]).toEqual([0, []]);
  for (let at = 1; at <= 10_000; at++) latencies.add(at / 10);
  const found = Object.values(latencies.summary());
  for (const [at, ms] of [500, 900, 990, 999, 1000].entries()) expect(found[at]).toBeWithin(ms, 1.01 * ms);
  expect(latencies.bars()[1]).toEqual({ belowMs: 0.256, count: 1 });
  for (const ms of [0, 1e12]) latencies.add(ms);
  expect(latencies.bars().reduce((sum, bar) => sum + bar.count, 0)).toBe(10_002);
});

test("keys and kinds follow their distributions", () => {
  const sizes = { keyCount: 3, valueBytesMin: 0, valueBytesMax: 0, scanKeys: 1 };
  const shares = (distribution: WorkloadOptions["distribution"], draw: "nextKey" | "nextKind") => {
    const workload = new Workload({ ...sizes, prefix: "p", distribution, mix: { put: 0, get: 3, txn: 1 } });
    const drawn = Array.from({ length: 9000 }, () => workload[draw]()).sort();
    return [...Map.groupBy(drawn, String).values()].map((same) => same.length / drawn.length);
  };
  // The tolerance of 0.05 is more than nine standard deviations.
  const about = (...wanted: number[]) => wanted.map((share) => expect.closeTo(share, 1));
  expect(shares("sequential", "nextKey")).toEqual([1 / 3, 1 / 3, 1 / 3]);
  expect(shares("uniform", "nextKey")).toEqual(about(1 / 3, 1 / 3, 1 / 3));
  expect(shares("zipf", "nextKey")).toEqual(about(0.5, 0.292, 0.208));
  expect(shares("uniform", "nextKind")).toEqual(about(0.75, 0.25));
});

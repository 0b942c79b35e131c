import { expect, spyOn, test } from "bun:test";
import { ActivityCounter } from "../../../src/service/activity/activity-counter.ts";
import { RequestMeter } from "../../../src/service/request-meter.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";

test("requests of two turns get their own durations, and only turns read the clock", () => {
  const clock = new ManualClock();
  const activity = new ActivityCounter(clock, { withPrincipal: () => undefined });
  const request = { client: { remote: "a:1" }, movedBytes: 0, otherBytes: 0 };
  const readings = spyOn(clock, "monotonicMs");
  const counts: number[] = [];
  const meter = new RequestMeter({
    protocols: ["native"],
    clock,
    activity,
    schedule() {},
    measured: ({ count }) => counts.push(count),
  });
  const puts = meter.byProtocol.get("native").put;
  const arrivals = [1000, 500].flatMap((length) => {
    const ofTurn = Array.from({ length }, () => meter.arrival());
    meter.iterationEnded();
    clock.run(10);
    return ofTurn;
  });
  for (const arrivedMs of arrivals) meter.answered(puts, { ...request, arrivedMs });
  meter.iterationEnded();
  expect(counts).toEqual([1000, 500]);
  expect(puts.durations).toMatchObject({ count: 1500, sumMs: 1000 * 20 + 500 * 10 });
  expect(readings).toHaveBeenCalledTimes(3);
});

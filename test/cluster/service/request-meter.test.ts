import { expect, spyOn, test } from "bun:test";
import { RequestMeter } from "../../../src/service/request-meter.ts";
import { ManualClock } from "../../unit/rpc/memory-net.ts";

test("requests of two turns get their own durations, and only turns read the clock", () => {
  const clock = new ManualClock();
  const readings = spyOn(clock, "monotonicMs");
  const counts: number[] = [];
  const meter = new RequestMeter({
    protocols: ["native"],
    clock,
    schedule() {},
    measured: ({ count }) => counts.push(count),
  });
  const puts = meter.byProtocol.get("native").put;
  const arrivals = [1000, 500].flatMap((length) => {
    const ofTurn = Array.from({ length }, () => meter.arrival());
    meter.turnEnded();
    clock.run(10);
    return ofTurn;
  });
  for (const arrivedMs of arrivals) meter.answered(puts, arrivedMs, { remote: "a:1" });
  meter.turnEnded();
  expect(counts).toEqual([1000, 500]);
  expect(puts.durations).toMatchObject({ count: 1500, sumMs: 1000 * 20 + 500 * 10 });
  expect(readings).toHaveBeenCalledTimes(3);
});

import { expect, test } from "bun:test";
import { GarbageLimit } from "../../../src/replica/space/garbage-limit.ts";

const mebibyte = 1024 * 1024;

/** Returns the first second at which a store with this steady load rests, or undefined if it does not in ten minutes. */
function restsAfter(storeBytes: number, bytesPerSecond: number): number | undefined {
  const limit = new GarbageLimit();
  for (let second = 0; second < 600; second++) {
    const load = { loggedBytes: second * bytesPerSecond, storeBytes, spareBytes: Infinity };
    if (limit.toleranceAt(1000 * second, load) === "low") return second;
  }
  return undefined;
}

test("a larger store needs a longer pause before it rests, but at most a minute", () => {
  expect([0, 20, 5000].map((size) => restsAfter(size * mebibyte, 0))).toEqual([2, 20, 60]);
});

test("a store rests beside renewals of leases, but not beside ten writes of 2 KB a second", () => {
  expect(restsAfter(200 * mebibyte, 1000)).toBe(60);
  expect(restsAfter(200 * mebibyte, 20_000)).toBeUndefined();
});

test("a burst of writes ends the rest at once", () => {
  const limit = new GarbageLimit();
  const at = (nowMs: number, loggedBytes: number) =>
    limit.toleranceAt(nowMs, { loggedBytes, storeBytes: mebibyte, spareBytes: Infinity });
  expect([at(0, 0), at(2000, 0), at(2100, 100), at(2200, mebibyte)]).toEqual(["high", "low", "low", "high"]);
});

import { expect, test } from "bun:test";
import { pathsOf } from "../../../web/cluster/chart-paths.ts";

test("a line ends at the right edge, and has a gap where the measure is unknown", () => {
  const points = [
    { atMs: 0, reads: 0 },
    { atMs: 20_000, reads: 5 },
    { atMs: 40_000 },
    { atMs: 60_000, reads: 10 },
  ];
  expect(pathsOf(points, "reads", 10)).toEqual({
    line: "M0,100L33.33,50h0M100,0h0",
    area: "M0,100L0,100L33.33,50V100ZM100,100L100,0V100Z",
  });
});

test("the peak lies on the upper edge, and not above it by a rounding error", () => {
  expect(pathsOf([{ atMs: 0, p99Ms: 0.69 }], "p99Ms", 0.69).line).toBe("M100,0h0");
});

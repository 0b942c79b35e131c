import { expect, test } from "bun:test";
import { pointBetween } from "../../../web/cluster/rates.ts";

const sampleOf = (atMs: number, total: number, counts: number[], members = 3) => ({
  atMs,
  figures: { members, reads: 2 * total, writes: total, latency: { boundsMs: [1, 3], counts } },
});

test("a point of the charts counts only the requests between two samples", () => {
  expect(pointBetween(sampleOf(0, 100, [500, 0, 0]), sampleOf(2000, 140, [510, 80, 10]))).toEqual({
    atMs: 2000,
    reads: 40,
    writes: 20,
    medianMs: 2,
    p99Ms: 3,
  });
});

test("a restart or one more member gives a gap, and an idle second has no latency", () => {
  const before = sampleOf(0, 100, [9, 0, 0]);
  expect(pointBetween(before, sampleOf(1000, 5, [1, 20, 0]))).toEqual({ atMs: 1000 });
  expect(pointBetween(before, sampleOf(1000, 900, [90, 0, 0], 4))).toEqual({ atMs: 1000 });
  expect(pointBetween(before, { ...before, atMs: 1000 })).toMatchObject({ writes: 0, medianMs: undefined });
});

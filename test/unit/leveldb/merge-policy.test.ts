import { expect, test } from "bun:test";
import { type MergeGoals, pickMerge, type RunSize } from "../../../src/leveldb/compaction/merge-policy.ts";
import { eachSeed } from "../../support/seed.ts";

const aims: MergeGoals = { runsMax: 100, spaceRatioMax: 1.5 };

/** Runs with these sizes. A negative size means that the run is being merged. */
function runsOf(...sizes: number[]): RunSize[] {
  return sizes.map((size) => ({
    bytes: Math.abs(size),
    garbageBytes: 0,
    historyBytes: 0,
    isMerging: size < 0,
  }));
}

function withGarbage(runs: readonly RunSize[], ...garbage: number[]): RunSize[] {
  return runs.map((run, at) => ({ ...run, garbageBytes: garbage[at] ?? 0 }));
}

test("pickMerge waits for eight runs, none of them larger than a quarter of the merge", () => {
  expect(pickMerge(runsOf(1, 1, 1, 1, 1, 1, 1), aims)).toBeUndefined();
  expect(pickMerge(runsOf(1, 1, 1, 1, 1, 1, 1, 1), aims)).toEqual({ from: 0, to: 8 });
  expect(pickMerge(runsOf(1, 1, 1, 1, 1, 1, 1, 9), aims)).toBeUndefined();
  expect(pickMerge(runsOf(1, 1, 1, 1, 1, 1, 1, 1, 9), aims)).toEqual({ from: 0, to: 8 });
  expect(pickMerge(runsOf(1, 9, 9, 9, 9, 9, 9, 9, 9), aims)).toEqual({ from: 0, to: 9 });
  expect(pickMerge(runsOf(100, 1, 1, 1, 1, 1, 1, 1, 1, 2), aims)).toEqual({ from: 1, to: 10 });
});

test("pickMerge leaves out runs that are being merged, and never chooses runs on both sides of them", () => {
  expect(pickMerge(runsOf(1, 1, 1, 1, -8, 1, 1, 1, 1), aims)).toBeUndefined();
  expect(pickMerge(runsOf(1, 1, -8, -8, 1, 1, 1, 1, 1, 1, 1, 1), aims)).toEqual({ from: 4, to: 12 });
  expect(pickMerge(runsOf(1, 1, 1, -8), { ...aims, runsMax: 1 })).toBeUndefined();
  expect(pickMerge(withGarbage(runsOf(1, 1, 1, -8), 0, 1, 1, 8), aims)).toBeUndefined();
});

test("pickMerge chooses the smallest adjacent runs if there are too many runs of different sizes", () => {
  expect(pickMerge(runsOf(1, 10, 100, 1000), { ...aims, runsMax: 4 })).toBeUndefined();
  expect(pickMerge(runsOf(1, 10, 100, 1000), { ...aims, runsMax: 3 })).toEqual({ from: 0, to: 2 });
  expect(pickMerge(runsOf(1000, 10, 9, 1000), { ...aims, runsMax: 3 })).toEqual({ from: 1, to: 3 });
  expect(pickMerge(runsOf(1, 10, 100, 1000), { ...aims, runsMax: 1 })).toEqual({ from: 0, to: 4 });
  expect(pickMerge(runsOf(5), { ...aims, runsMax: 1 })).toBeUndefined();
  expect(pickMerge([], { ...aims, runsMax: 1 })).toBeUndefined();
});

test("pickMerge merges everything if there is too much garbage, even a single run", () => {
  expect(pickMerge(withGarbage(runsOf(1, 10, 100), 0, 0, 38), aims)).toEqual({ from: 0, to: 3 });
  expect(pickMerge(withGarbage(runsOf(1, 10, 100), 0, 0, 37), aims)).toBeUndefined();
  expect(pickMerge(withGarbage(runsOf(100), 90), aims)).toEqual({ from: 0, to: 1 });
  expect(pickMerge([], aims)).toBeUndefined();
});

test("pickMerge leaves out the oldest runs if they have little of the garbage, and are not dirtier than the rest", () => {
  const untilOf = (runs: RunSize[]) => pickMerge(runs, { ...aims, spaceRatioMax: 1.1 })?.to;
  expect(untilOf(withGarbage(runsOf(10, 10, 10, 100), 0, 10, 10, 2))).toBe(3);
  expect(untilOf(withGarbage(runsOf(10, 10, 10, 100), 0, 10, 10, 10))).toBe(4);
  expect(untilOf(withGarbage(runsOf(50, 50, 5), 0, 20, 5))).toBe(3);
  // A newer run keeps its tombstones, so a merge of that run alone might free nothing, and be chosen again and again.
  expect(untilOf(withGarbage(runsOf(20, 100), 20, 0))).toBe(2);
});

test("with the highest tolerance, similar runs wait for a merge for space that is near, unless they are too many", () => {
  const high = { ...aims, spaceRatioMax: 2 };
  const runsWith = (garbageBytes: number) =>
    withGarbage(runsOf(...Array(8).fill(1), 92), ...Array(8).fill(0), garbageBytes);
  const similar = { from: 0, to: 8 };
  expect(pickMerge(runsWith(30), high)).toBeUndefined();
  expect(pickMerge(runsWith(20), high)).toEqual(similar);
  expect(pickMerge(runsWith(30), aims)).toEqual(similar);
  expect(pickMerge(runsWith(30), { ...high, runsMax: 8 })).toEqual(similar);
});

test("pickMerge always chooses existing runs that are not being merged, and two or more without garbage", () => {
  eachSeed(200, (prng, seed) => {
    const runs = Array.from({ length: prng.int(0, 40) }, () => ({
      bytes: 2 ** prng.int(0, 20),
      historyBytes: 0,
      isMerging: prng.chance(1, 10),
    }));
    const hasGarbage = prng.chance(1, 2);
    const garbage = runs.map(({ bytes }) => (hasGarbage ? prng.int(0, bytes) : 0));
    const range = pickMerge(withGarbage(runs, ...garbage), {
      runsMax: prng.int(1, 20),
      spaceRatioMax: prng.chance(1, 2) ? 1.5 : 2,
    });
    if (range === undefined) return;
    const picked = runs.slice(range.from, range.to);
    expect(picked.length, `SEED=${seed}`).toBe(range.to - range.from);
    expect(picked.length, `SEED=${seed}`).toBeGreaterThanOrEqual(hasGarbage ? 1 : 2);
    expect(
      picked.some(({ isMerging }) => isMerging),
      `SEED=${seed}`,
    ).toBe(false);
  });
});

test("pickMerge keeps the number of runs small, and writes each row a logarithmic number of times", () => {
  let runs: RunSize[] = [];
  let written = 0;
  const flushes = 4096;
  for (let flush = 0; flush < flushes; flush++) {
    runs.unshift({ bytes: 16, garbageBytes: 0, isMerging: false });
    for (let range = pickMerge(runs, aims); range !== undefined; range = pickMerge(runs, aims)) {
      const bytes = runs.slice(range.from, range.to).reduce((sum, run) => sum + run.bytes, 0);
      written += bytes;
      runs = [
        ...runs.slice(0, range.from),
        { bytes, garbageBytes: 0, isMerging: false },
        ...runs.slice(range.to),
      ];
    }
    expect(runs.length).toBeLessThanOrEqual(7 * 4 + 1);
  }
  expect(written / (flushes * 16)).toBeLessThanOrEqual(Math.log(flushes) / Math.log(4));
});

/** What merges write for the garbage that they remove, and which files they leave alone. */
import { expect, test } from "bun:test";
import type { GarbageTolerance } from "../../../src/leveldb/compaction/merge-policy.ts";
import { eachSeed } from "../../support/seed.ts";
import { TextStore } from "./text-store.ts";
import { manifestOf } from "./twin-store.ts";

const keys = 12_000;
const value = "v".repeat(100);
const keyOf = (number: number): string => `k${String(number).padStart(7, "0")}`;
const fileBytesOf = ({ store }: TextStore): number => store.state.runs.fileBytes;

/** Returns a store with all keys in one run. */
function filled(tolerance: GarbageTolerance): TextStore {
  const db = new TextStore();
  db.store.tolerateGarbage(tolerance);
  for (let number = 0; number < keys; number++) db.put(keyOf(number), value);
  db.flush();
  return db;
}

test.each([
  ["usual", 1.5, 2.4],
  ["high", 2, 1.2],
] as const)(
  "with %s tolerance, files stay near %d times the data, and merges write at most %d times the flushes",
  (tolerance, ratio, cost) => {
    eachSeed(1, (prng, seed) => {
      const db = filled(tolerance);
      const liveBytes = fileBytesOf(db);
      let peakBytes = 0;
      for (let flush = 0; flush < 18; flush++) {
        for (let count = 0; count < keys / 4; count++) db.put(keyOf(prng.int(0, keys - 1)), value);
        db.flush();
        peakBytes = Math.max(peakBytes, fileBytesOf(db));
      }
      const { flushedBytes, mergeWrittenBytes } = db.store.state.work;
      expect(peakBytes / liveBytes, `SEED=${seed}`).toBeWithin(ratio - 0.3, ratio + 0.3);
      expect(mergeWrittenBytes / (flushedBytes - liveBytes), `SEED=${seed}`).toBeLessThan(cost);
    });
  },
);

test("the garbage of hot keys is removed without rewriting the cold data", () => {
  const db = filled("high");
  const [cold, coldBytes] = [manifestOf(db).runs[0], fileBytesOf(db)];
  for (let flush = 0; flush < 5; flush++) {
    for (let number = keys; number < 1.2 * keys; number++) db.put(keyOf(number), `${flush}${value}`);
    db.flush();
  }
  expect(fileBytesOf(db)).toBeGreaterThan(1.8 * coldBytes);
  db.store.tolerateGarbage("low");
  db.workers.settle();
  expect(fileBytesOf(db)).toBeLessThan(1.25 * coldBytes);
  expect(manifestOf(db).runs.at(-1)).toEqual(cold);
  expect(db.get(keyOf(keys))).toBe(`4${value}`);
});

test("runs with the history of hot keys are merged without the cold runs of the same size", () => {
  const db = new TextStore({ versioned: { start: new Uint8Array(0) } });
  db.store.tolerateGarbage("high");
  const flush = (numberOf: (count: number) => number): void => {
    for (let count = 0; count < 200; count++) db.put(keyOf(numberOf(count)), value);
    db.flush();
  };
  for (let run = 0; run < 6; run++) flush((count) => 200 * run + count);
  const cold = manifestOf(db).runs;
  for (let run = 0; run < 8; run++) flush((count) => count % 12);
  expect(manifestOf(db).runs.slice(1)).toEqual(cold);
});

test.each([
  ["all keys were deleted", 0, 0],
  ["many keys that never existed were deleted", keys, 1.1],
])("merges end, and the space returns, after %s", (_, first, partMax) => {
  const db = filled("high");
  const fullBytes = fileBytesOf(db);
  for (let flush = 0; flush < 4; flush++) {
    for (let count = 0; count < keys; count++) db.delete(keyOf(first + flush * keys + count));
    db.flush();
  }
  db.store.tolerateGarbage("low");
  const mergesMax = db.store.state.work.merges + 2;
  while (db.workers.step()) expect(db.store.state.work.merges).toBeLessThanOrEqual(mergesMax);
  expect(fileBytesOf(db)).toBeLessThanOrEqual(partMax * fullBytes);
});

test("a queue above cold data stays within the limit of garbage", () => {
  const db = filled("high");
  const [coldBytes, batch] = [fileBytesOf(db), keys / 5];
  for (let first = keys; first < 6 * keys; first += batch) {
    for (let number = first; number < first + batch; number++) {
      db.put(keyOf(number), value);
      if (first > keys) db.delete(keyOf(number - batch));
    }
    db.flush();
    expect(fileBytesOf(db)).toBeLessThan(2.3 * 1.2 * coldBytes);
  }
});

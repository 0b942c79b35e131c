import { expect, test } from "bun:test";
import { AgingCounter, agedBytes } from "../../../src/leveldb/run/aging.ts";
import { eachSeed } from "../../support/seed.ts";

test("a file never seems to have more garbage than a merge can remove, and hardly less", () => {
  eachSeed(200, (prng, seed) => {
    const counter = new AgingCounter();
    const first = prng.pick([0, 2 ** 40]);
    const length = prng.pick([1, 10, 100_000]);
    const rows = Array.from({ length: prng.int(1, 500) }, () => ({
      floor: first + prng.int(0, length),
      bytes: prng.int(1, 1000),
    }));
    for (const { floor, bytes } of rows) counter.add(floor, bytes);
    const aging = counter.take();
    expect(aging.length).toBeLessThanOrEqual(16);
    for (let count = 0; count < 20; count++) {
      const historyFloor = first + prng.int(-1, length + 1);
      const removable = agedBytes(rows, historyFloor);
      expect(agedBytes(aging, historyFloor), `SEED=${seed}`).toBeLessThanOrEqual(removable);
      // A group covers at most a quarter of the floors, if there are more than a few.
      const surely = agedBytes(rows, historyFloor - Math.ceil(length / 4) - 1);
      expect(agedBytes(aging, historyFloor), `SEED=${seed}`).toBeGreaterThanOrEqual(surely);
    }
    expect(agedBytes(aging, Infinity)).toBe(agedBytes(rows, Infinity));
  });
});

import { expect, test } from "bun:test";
import { Queue } from "../../../src/lib/queue.ts";
import { eachSeed } from "../../support/seed.ts";

test("a queue behaves like an array while its ring wraps and grows", () => {
  eachSeed(10, (prng, seed) => {
    const queue = new Queue<number>();
    const model: number[] = [];
    for (let step = 0; step < 300; step++) {
      if (model.length === 0 || prng.chance(3, 5)) for (const each of [queue, model]) each.push(step);
      else if (prng.chance(3, 4)) expect(queue.shift()).toBe(model.shift()!);
      else expect(queue.pop()).toBe(model.pop()!);
      expect([queue.first, queue.last, ...queue], `SEED=${seed}`).toEqual([model[0], model.at(-1), ...model]);
    }
  });
});

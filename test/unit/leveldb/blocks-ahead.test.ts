import { expect, test } from "bun:test";
import { BlocksAhead } from "../../../src/leveldb/run/blocks-ahead.ts";

/** Returns the number of blocks in each read. A file may give fewer blocks than it is asked for. */
function readsFor(numbers, givenMax = 8) {
  const reads = [];
  const table = {
    blocks(first, most) {
      reads.push(Math.min(most, givenMax));
      expect([first >= 0, first + most <= 100]).toEqual([true, true]);
      return Array.from({ length: reads.at(-1) }, (_, at) => first + at);
    },
  };
  const ahead = new BlocksAhead();
  for (const number of numbers) expect(ahead.read(table, number, 0, 100)).toBe(number);
  return reads;
}

const all = Array.from({ length: 100 }, (_, at) => at);

test("a scan reads ahead in its direction, and a reader that jumps does not", () => {
  expect(readsFor(all)).toHaveLength(15);
  expect(readsFor(all.toReversed())).toHaveLength(15);
  expect(readsFor([50, 10, 70, 30])).toEqual([1, 1, 1, 1]);
});

test("a backward scan stops reading ahead when a read falls short of its block", () => {
  expect(readsFor(all.toReversed(), 1)).toHaveLength(101);
});

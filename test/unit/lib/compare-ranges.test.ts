import { expect, test } from "bun:test";
import { compareRange, compareRanges, toUtf8 } from "../../../src/lib/bytes.ts";

test("ranges compare by their own bytes, however long their common prefix is", () => {
  for (const shared of [0, 126, 127, 128, 129, 4_000])
    for (const [a, b, order] of [
      ["", "", 0],
      ["", "a", -1],
      ["a", "", 1],
      ["ab", "b", -1],
      ["é", "z", 1],
    ] as const) {
      const prefix = "n".repeat(shared);
      const [left, right] = [toUtf8(`z${prefix}${a}z`), toUtf8(`!!${prefix}${b}!`)];
      expect(Math.sign(compareRange(left, 1, left.length - 1, toUtf8(prefix + b)))).toBe(order);
      expect(Math.sign(compareRanges(left, 1, left.length - 1, right, 2, right.length - 1))).toBe(order);
    }
});

import { expect, test } from "bun:test";
import { rounded, size } from "../../../web/quantities.ts";

test("numbers are rounded and grouped", () => {
  expect([0, 0.00123, 9.96, 999, 1234567.8].map(rounded)).toEqual(["0", "0.0012", "10", "999", "1,234,568"]);
  expect([0, 1023, 1536, 2 ** 41].map(size)).toEqual(["0 B", "1,023 B", "1.5 KiB", "2,048 GiB"]);
});

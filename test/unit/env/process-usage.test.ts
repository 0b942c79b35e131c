import { expect, test } from "bun:test";
import { statfsSync } from "node:fs";
import { freeBytesOf } from "../../../src/env/process-usage.ts";

test("free space is counted in fragments, not in the large blocks that virtiofs reports", () => {
  expect(statfsSync(".")).toHaveProperty("frsize");
  expect(freeBytesOf({ bavail: 10, bsize: 1024 * 1024, frsize: 4096 })).toBe(40_960);
  expect(freeBytesOf({ bavail: 10, bsize: 4096, frsize: 0 })).toBe(40_960);
});

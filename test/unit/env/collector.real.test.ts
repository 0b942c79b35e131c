import { expect, test } from "bun:test";
import { join } from "node:path";

test("old garbage adds at most a quarter to the memory of a large process", async () => {
  const child = Bun.spawn([process.execPath, join(import.meta.dir, "collector-main.ts")]);
  const peakMebibytes = Number(await child.stdout.text());
  expect(peakMebibytes).toBeGreaterThan(400);
  expect(peakMebibytes).toBeLessThan(530);
});

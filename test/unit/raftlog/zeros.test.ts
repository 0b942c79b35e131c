import { expect, test } from "bun:test";
import { defaultLogOptions } from "../../../src/raftlog/log-options.ts";
import { segmentHeaderBytes } from "../../../src/raftlog/segment.ts";
import { CrashDisk } from "../../support/simulated/crash-disk.ts";
import { entry, openLog, save } from "./log-fixture.ts";

/** Saves one batch for each size, and returns the bytes of zeros for each byte of entries in the second half. */
function zerosPerByte(sizes: readonly number[]): number {
  const disk = new CrashDisk();
  const { log } = openLog(disk, { ...defaultLogOptions, aheadBytes: 16_384, fillBytes: 4096 });
  let half = { entries: 0, zeros: 0 };
  for (const [at, bytes] of sizes.entries()) {
    if (at === sizes.length / 2) half = { ...log.written };
    save(disk, log, { entries: [entry(at + 1, 1, new Uint8Array(bytes))] });
  }
  expect(log.written.entries + log.written.zeros + segmentHeaderBytes).toBeGreaterThanOrEqual(log.bytes);
  return (log.written.zeros - half.zeros) / (log.written.entries - half.entries);
}

const repeat = (count: number, ...sizes: number[]): number[] => Array(count).fill(sizes).flat();

test("small batches are written over zeros", () => {
  expect(zerosPerByte(repeat(200, 2000))).toBeCloseTo(1, 1);
});

test("large batches get no zeros, also with small batches between them", () => {
  expect(zerosPerByte(repeat(200, 25_000))).toBe(0);
  expect(zerosPerByte(repeat(40, 100_000, 100, 100, 100))).toBe(0);
});

test("the zeros return when the batches become small again", () => {
  expect(zerosPerByte([...repeat(20, 100_000), ...repeat(300, 2000)])).toBeCloseTo(1, 1);
});

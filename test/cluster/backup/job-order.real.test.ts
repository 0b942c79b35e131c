// Goal: the restore test gets its turn, runs alone and only with enough memory, and retention leaves no file behind.

import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { cleanUp } from "../../support/state/directories.ts";
import { Site } from "./site.ts";

afterAll(cleanUp);

const mebibyte = 2 ** 20;

function started(settings: object, more: object = {}): Site {
  const site = new Site(1, settings, {}, { count: 1, ...more });
  site.store.stepMs = 5;
  return site;
}

test("restore tests and backups take turns while each backup takes longer than backup.every", async () => {
  const settings = { everyMs: 1_000, testEveryMs: 1, continuousMs: undefined };
  const site = started(settings, { writeMs: 1_500, testMs: 1_500 });
  await site.until(() => {
    expect(site.running).not.toEqual({ tests: 1, backups: 1 });
    return site.count("restore test passed") >= 3 && site.count("made the backup") >= 3;
  }, "tests and backups");
});

test("a full backup that must replace a lost chain ends the restore test, which is repeated", async () => {
  const site = started({ testEveryMs: 3_600_000 }, { testMs: Infinity });
  await site.until(() => site.running.tests === 1, "a test");
  rmSync(site.store.pathOf(site.store.chains[0].name));
  await site.until(() => site.count("made the backup") === 2, "a new chain");
  site.testMs = 0;
  await site.until(() => site.count("restore test passed") === 1, "the next test");
  expect(site.count("skipped")).toBe(0);
});

test("a restore test waits for memory, gives it back, and the status tells of a lasting shortage", async () => {
  let used = 200;
  const memory = { limitBytes: () => 256 * mebibyte, usedBytes: () => used * mebibyte };
  const site = started({ everyMs: 10_000, testEveryMs: 3_600_000 }, { memory, testMs: Infinity });
  await site.until(() => {
    expect(site.running.tests).toBe(0);
    return site.status.testSkipped;
  }, "the report");
  expect(site.status.testSkipped).toMatch(/use 200.0MiB of 256.0MiB of memory.*give the server more memory/);
  used = 150;
  await site.until(() => site.running.tests === 1, "a test");
  used = 230;
  await site.until(() => site.running.tests === 0, "the end of the test", 300);
  [used, site.testMs] = [150, 0];
  await site.until(
    () => site.count("restore test passed") === 1 && !site.status.testSkipped,
    "the next test",
  );
  expect(site.count("skipped")).toBe(1);
});

test("an incremental backup that is on its way is removed with its chain", async () => {
  const site = started({ everyMs: 2_000, keep: 1 });
  await site.settle();
  const [{ name: first }] = site.store.chains;
  site.fault = "slow for increments";
  await site.put("a");
  await site.until(() => site.count("made the backup") === 3, "newer chains");
  site.fault = undefined;
  await site.until(() => !site.store.names.includes(first), "retention");
  await site.settle();
  expect(site.store.names.filter((name) => name.startsWith(first.replace(/kvraft$/, "")))).toEqual([]);
});

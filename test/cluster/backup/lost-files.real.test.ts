// Goal: a file counts as lost if it is gone, and never because a listing lags.
import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { cleanUp } from "../../support/state/directories.ts";
import { checkMs, Site } from "./site.ts";

afterAll(cleanUp);

async function begun(settings, listLagMs = 0) {
  const site = new Site(1, settings, {}, { count: 1 });
  Object.assign(site.store, { stepMs: 5, listLagMs });
  await site.settle();
  return { site, store: site.store };
}

async function writeFor(site, ms) {
  for (const untilMs = site.store.nowMs + ms; site.store.nowMs < untilMs; await site.store.run(100))
    await site.put("a", `${site.store.nowMs}`);
}

const alarmsOf = (site) => site.lines.filter((line) => /corrupt|test failed|skipped/.test(line));

test("listings that lag raise no alarm, and retention and the restore test go on", async () => {
  const { site, store } = await begun({ everyMs: 4_000, keep: 2, testEveryMs: 500 }, 1_500);
  await writeFor(site, 19_500);
  expect([alarmsOf(site), site.status.gaps, site.status.failures]).toEqual([[], 0, 0]);
  expect(site.count("restore test passed")).toBeGreaterThan(4);
  expect([site.count("made the backup"), store.chains.length]).toEqual([5, 2]);
  await site.settle();
  expect((await store.stretches()).map(([kind]) => kind)).toEqual(["span"]);
});

test("a member that takes over waits until the listing shows the last backup, and continues its chain", async () => {
  const { site } = await begun({}, 5_000);
  await site.restart();
  await site.put("a");
  await site.settle();
  expect([alarmsOf(site), site.count("made the backup"), site.count("continues the chain")]).toEqual([
    [],
    1,
    1,
  ]);
});

test("a file that is gone is found behind others that the listing lacks, or before the listing had it", async () => {
  const { site, store } = await begun({}, 60_000);
  await writeFor(site, 1_000);
  const { name } = store.chains[0].path.at(-1);
  rmSync(store.pathOf(name));
  await site.until(() => site.status.gap?.includes(`${name} is gone`), "the gap", 2 * checkMs);
});

test.each([
  ["its full backup", ({ name }) => [name]],
  ["an increment in its middle", ({ path }) => [path[1].name]],
  ["its last increments", ({ path }) => path.slice(2).map(({ name }) => name)],
  ["all its increments", ({ path }) => path.map(({ name }) => name)],
  ["all its files", ({ name, path }) => [name, ...path.map(({ name }) => name)]],
])("the restore test fails when the second-newest chain has lost %s", async (_, namesOf) => {
  const { site, store } = await begun({ everyMs: 2_000 });
  while (site.count("made the backup") < 3) await writeFor(site, 100);
  const chain = store.chains[1];
  for (const name of namesOf(chain)) rmSync(store.pathOf(name));
  Object.assign(site.settings, { everyMs: 3_600_000, testEveryMs: 86_400_000 });
  await site.until(() => site.count("the restore test") > 0 && site.status.gaps === 1, "the test", 5_000);
  expect(site.count("restore test passed")).toBe(0);
  await site.until(() => site.status.testFailure, "the failure");
  expect(site.status.testFailure).toMatch(new RegExp(`${chain.name.replace(".kvraft", "")}.* is gone`));
});

test("with keep: 1, the restore test does not miss the chain that retention has removed", async () => {
  const { site, store } = await begun({ everyMs: 2_000, keep: 1, testEveryMs: 500 });
  await writeFor(site, 7_000);
  expect([alarmsOf(site), store.chains.length]).toEqual([[], 1]);
  expect(site.count("restore test passed")).toBeGreaterThan(4);
});

test("a requested backup outlives the backup member, and the restore test then misses no older chain", async () => {
  const site = new Site(1, { testEveryMs: 500 });
  const { store, world, client } = site;
  await site.settle();
  await writeFor(site, 1_000);
  site.fault = "slow for backups";
  expect(await world.wait(client.requestedBackup(true))).toBe("");
  await site.until(() => site.running.backups > 0, "the backup has begun");
  const { saver } = site;
  saver.crash();
  site.fault = undefined;
  site.start(saver);
  let name = "";
  for (let tries = 0; name === ""; tries++, await store.run(100)) {
    expect(tries).toBeLessThan(300);
    name = await world.wait(client.requestedBackup(false));
  }
  await site.until(() => site.running.tests === 0, "no restore test runs");
  const older = store.chains.filter((chain) => chain.name !== name);
  expect(older.length).toBeGreaterThan(0);
  for (const chain of older) for (const file of [chain, ...chain.increments]) rmSync(store.pathOf(file.name));
  const passed = site.count("restore test passed");
  await writeFor(site, 3_000);
  expect([alarmsOf(site), site.status.gaps, store.chains.length]).toEqual([[], 0, 1]);
  expect(site.count("restore test passed")).toBeGreaterThan(passed);
});

test("a requested backup that keeps failing is retried after growing pauses, and then stored", async () => {
  const site = new Site(1, { continuousMs: undefined }, {}, { count: 1 });
  await site.until(() => site.count("made the backup") === 1, "the first backup");
  // Writing a backup takes long enough for the member to report its role.
  [site.fault, site.writeMs] = ["refused", 1_000];
  await site.world.wait(site.client.requestedBackup(true));
  await site.until(() => site.count("is tried again in 8s") > 0, "a longer pause", 30_000);
  site.fault = undefined;
  await site.until(() => site.count("made the backup") === 2, "the requested backup", 30_000);
});

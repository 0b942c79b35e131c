/** The rows of docs/reference/client-contract.md for caches and stale reads. */
import { afterAll, expect, test } from "bun:test";
import { cpSync, renameSync, rmSync } from "node:fs";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Stage } from "./stage.ts";

afterAll(cleanUp);

type Values = Record<string, string>;

const awaitCurrent = (stage: Stage, caches: number[], isCurrent: boolean) =>
  stage.each((driver, at) =>
    until(
      `isCurrent is ${isCurrent}`,
      async () => (await driver.call<boolean>("isCurrent", caches[at])) === isCurrent,
    ),
  );

const expectCached = (stage: Stage, caches: number[], values: Values) =>
  stage.each(async (driver, at) => expect(await driver.call<Values>("cached", caches[at])).toEqual(values));

test("while members die, a cache shows only whole revisions, in their order, and reaches the last one", async () => {
  await using stage = await Stage.start(3);
  const { cluster } = stage;
  const write = (turn: number) =>
    stage.admin.batch(
      Array.from({ length: 200 }, (_, at) => ({ type: "put", key: `seen/${at}`, value: `${turn}` })),
    );
  await write(0);
  await stage.connect();
  const caches = await stage.each((driver) => driver.call("cache", "seen/"));
  const seen = stage.drivers.map(() => 0);
  let turn = 0;
  const writeUntilSeen = async () => {
    for (const wanted = turn + 5; seen.some((each) => each < wanted);)
      await Promise.all([
        write(++turn),
        stage.each(async (driver, at) => {
          const values = Object.values(await driver.call<Values>("cached", caches[at]));
          expect([values.length, new Set(values).size]).toEqual([200, 1]);
          expect(Number(values[0])).toBeGreaterThanOrEqual(seen[at]!);
          seen[at] = Number(values[0]);
        }),
      ]);
  };
  for (const at of [0, 1, 2]) {
    await cluster.kill9(at);
    await writeUntilSeen();
    cluster.restart(at);
    await cluster.awaitCaughtUp(at);
  }
  await write(++turn);
  const elsewhere = await stage.admin.put("other", "1");
  await stage.each(async (driver, at) => {
    await driver.call("waitFor", caches[at], elsewhere);
    expect((await driver.call<Values>("cached", caches[at]))["seen/0"]).toBe(`${turn}`);
  });
});

test("a cache says when it is cut off, and loads again after a compaction and a reverted cluster", async () => {
  await using stage = await Stage.start(1);
  const { cluster, admin, relays } = stage;
  for (const key of ["seen/a", "seen/b"]) await admin.put(key, "1");
  await stage.connect();
  const caches = await stage.each((driver) => driver.call("cache", "seen/"));
  const cutOff = async (meanwhile: () => Promise<unknown>) => {
    relays[0]!.stop();
    await awaitCurrent(stage, caches, false);
    await meanwhile();
    relays[0]!.start();
    await awaitCurrent(stage, caches, true);
  };
  const copy = `${cluster.dataDir(0)}.copy`;
  await cutOff(async () => {
    await expectCached(stage, caches, { "seen/a": "1", "seen/b": "1" });
    await admin.delete("seen/b");
    await admin.put("seen/a", "2");
    await admin.compact(await admin.put("seen/a", "3"));
    await cluster.kill9(0);
    cpSync(cluster.dataDir(0), copy, { recursive: true });
    cluster.restart(0);
  });
  await expectCached(stage, caches, { "seen/a": "3" });
  const lost = await admin.put("seen/lost", "1");
  await stage.each((driver, at) => driver.call("waitFor", caches[at], lost));
  await cutOff(async () => {
    await cluster.kill9(0);
    rmSync(cluster.dataDir(0), { recursive: true });
    renameSync(copy, cluster.dataDir(0));
    cluster.restart(0);
    // The same revision now has another change.
    expect(await stage.newAdmin().put("seen/other", "1")).toBe(lost);
  });
  await expectCached(stage, caches, { "seen/a": "3", "seen/other": "1" });
});

test("without a quorum, a new client reads stale data and starts a cache, which is current only after a leader's load", async () => {
  await using stage = await Stage.start(3);
  const { cluster, admin } = stage;
  await admin.put("seen/a", "1");
  await cluster.awaitCaughtUp(2);
  await Promise.all([cluster.kill9(0), cluster.kill9(1)]);
  await stage.connect();
  const caches = await stage.each((driver) => driver.call("cache", "seen/", true));
  await expectCached(stage, caches, { "seen/a": "1" });
  await stage.each(async (driver, at) => {
    expect(await driver.call<boolean>("isCurrent", caches[at])).toBe(false);
    expect(await driver.call<string>("getStale", "seen/a")).toBe("1");
  });
  cluster.restart(0);
  await admin.put("seen/b", "2");
  await awaitCurrent(stage, caches, true);
  const last = await admin.put("seen/c", "3");
  await stage.each((driver, at) => driver.call("waitFor", caches[at], last));
  await expectCached(stage, caches, { "seen/a": "1", "seen/b": "2", "seen/c": "3" });
});

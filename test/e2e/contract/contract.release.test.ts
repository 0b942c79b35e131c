/** The long rows of docs/reference/client-contract.md. */
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { Stage } from "./stage.ts";

afterAll(cleanUp);

test("after a restore, a watch ends and a registration warns, although the URL names a retired machine", async () => {
  await using stage = await Stage.start(1);
  const retired = stage.relay(0);
  retired.stop();
  await stage.connect(10_000, [...stage.relays, retired]);
  const watches = await stage.each((driver) => driver.call("watch", "seen/"));
  const caches = await stage.each((driver) => driver.call("cache", "seen/"));
  await stage.each((driver) => driver.call("register", driver.own("worker"), "up", 3_000));
  await stage.restore();
  await stage.each(async (driver, at) => {
    expect((await driver.failure("next", watches[at])).code).toBe("Unreachable");
    await until("a warning", () => driver.warnings.some((text) => /registration.*restart/s.test(text)));
    expect((await driver.laterFailure("cached", caches[at])).message).toContain("restart");
  });
});

test("a watch warns once of an outage of 30 s, and then goes on", async () => {
  await using stage = await Stage.start(1);
  await stage.connect(10_000);
  const watches = await stage.each((driver) => driver.call("watch", "seen/"));
  const events = stage.each((driver, at) => driver.call<string>("next", watches[at]));
  stage.relays[0]!.stop();
  await stage.admin.put("seen/a", "1");
  await stage.each((driver) => until("a warning", () => driver.warnings.length > 0));
  await Bun.sleep(3_000);
  stage.relays[0]!.start();
  expect(await events).toEqual(stage.drivers.map(() => "seen/a=1"));
  await stage.each((driver) =>
    expect(driver.warnings).toEqual([expect.stringContaining("unable to follow")]),
  );
});

test("a cache warns once of an outage of 30 s, and is no longer current behind a silent member", async () => {
  await using stage = await Stage.start(1);
  await stage.connect(10_000);
  const caches = await stage.each((driver) => driver.call("cache", "seen/"));
  stage.setMode("silent");
  await stage.each((driver) => until("a warning", () => driver.warnings.length > 0));
  await stage.each(async (driver, at) => {
    expect(await driver.call<boolean>("isCurrent", caches[at])).toBe(false);
    expect(driver.warnings).toEqual([expect.stringContaining("unable to follow")]);
  });
});

test("a watch and a waiter for a lock leave a member that falls silent", async () => {
  await using stage = await Stage.start(3);
  const [first] = stage.relays;
  // The other addresses refuse at first, so each client begins at the same member.
  for (const relay of stage.relays.slice(1)) relay.stop();
  await stage.connect();
  const watches = await stage.each((driver) => driver.call("watch", "seen/"));
  const locks = await stage.each((driver) => stage.admin.lock(driver.own("lock")));
  const waits = stage.each((driver) => driver.call("lock", driver.own("lock"), 10_000));
  await stage.each((driver) =>
    until("it waits", async () => (await stage.admin.count({ prefix: driver.own("lock/") })) === 2),
  );
  for (const relay of stage.relays.slice(1)) relay.start();
  first!.mode = "silent";
  await stage.admin.put("seen/a", "1");
  await stage.each((_, at) => locks[at]!.release());
  await stage.each(async (driver, at) =>
    expect(await driver.call<string>("next", watches[at])).toBe("seen/a=1"),
  );
  await waits;
});

test("10,000 puts at once all pass, and Python needs at most 100 MiB for them", async () => {
  await using stage = await Stage.start(3);
  await stage.connect(120_000);
  await stage.each(async (driver) => {
    expect(new Set(await driver.call<string[]>("putAtOnce", driver.own("k"), 10_000))).toEqual(
      new Set(["ok"]),
    );
    if (driver.form !== "javascript") expect(await driver.call("peakMiB")).toBeLessThan(100);
  });
});

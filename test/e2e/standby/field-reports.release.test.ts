// Troubles that users of other databases have reported with their standbys. See test/faults/FIELD-REPORTS.md.
import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../support/processes/processes.ts";
import { putMany } from "../../support/put-many.ts";
import { until } from "../../support/wait.ts";
import {
  awaitFollowing,
  awaitRole,
  awaitTrouble,
  killAll,
  nameSource,
  recordsOf,
  restartAll,
  Sites,
  startAll,
  writeMeanwhile,
} from "./sites.ts";

afterAll(cleanUp);

test("the standby's history is compacted with the source's", async () => {
  await using sites = new Sites({ history: { automatic: false } });
  const { atSource, atStandby } = await sites.start();
  await putMany([atSource], { count: 2_000, keys: 10, valueBytes: 2_000, name: "k" });
  const old = await atSource.put("k", "old");
  await atSource.put("k", "new");
  expect(await atStandby.get("k", { revision: old })).toBe("old");
  await atSource.compact();
  await until("the compaction", () =>
    atStandby.get("k", { revision: old }).then(
      () => false,
      ({ code }) => code === "ErrCompacted",
    ),
  );
  await awaitFollowing(sites.standby);
});

test("a heartbeat with a lease lasts while the source is gone, and ends after the promotion", async () => {
  await using sites = new Sites();
  const { atSource, atStandby } = await sites.start();
  await atSource.put("heartbeat", "1", { lease: await atSource.lease({ ttlMs: 5_000 }) });
  await atStandby.get("heartbeat");
  await killAll(sites.source);
  await awaitRole(sites.standby, "more than the time to live", ({ lagMs }) => lagMs > 6_000);
  expect((await atStandby.getStale("heartbeat")).value).toBeDefined();
  await atStandby.standby.promote({ force: true });
  await until("its end", async () => (await atStandby.get("heartbeat")) === undefined);
});

test("a deletion and a longer time to live arrive although the standby was stopped", async () => {
  await using sites = new Sites();
  const { atSource, atStandby } = await sites.start();
  await atSource.put("renewed", "1", { ttlMs: 6_000 });
  await atSource.put("expired", "1", { ttlMs: 6_000 });
  await atStandby.get("expired");
  await Promise.all([killAll(sites.standby), atSource.expire("renewed", 3_600_000)]);
  await atSource.delete("seeded");
  await until("the first end", async () => (await atSource.get("expired")) === undefined);
  startAll(sites.standby);
  expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
  expect(await atStandby.count()).toBe(1);
});

test("a source whose servers are all killed again and again makes the standby delete nothing", async () => {
  await using sites = new Sites({ nodes: 3 }, {});
  const puts = { count: 5_000, keys: 5_000, valueBytes: 100, name: "pub" };
  const { atSource, atStandby } = await sites.start((client) => putMany([client], puts));
  await using load = writeMeanwhile((count) => atSource.put(`pub/${count % puts.keys}`, "touched"));
  const from = (await atStandby.standby.plan()).revision + 1;
  for (let round = 0; round < 3; round++) {
    await restartAll(sites.source);
    await awaitFollowing(sites.standby);
  }
  await load.stop();
  await atSource.delete("pub/0");
  for await (const { events } of atStandby.watch({ prefix: "pub/", from, types: ["delete"] })) {
    expect(events.map(({ keyText }) => keyText)).toEqual(["pub/0"]);
    break;
  }
  expect(await recordsOf(atStandby)).toEqual(await recordsOf(atSource));
});

test("of two clusters that name each other, none promotes itself while the other is away", async () => {
  await using sites = new Sites();
  const { source, standby } = sites;
  const { atSource, atStandby } = await sites.start();
  await atStandby.standby.promote();
  await killAll(standby);
  nameSource(source, standby);
  await restartAll(source);
  await awaitTrouble(source, "unreachable");
  await expect(atSource.put("k", "v")).rejects.toMatchObject({ outcome: "refused" });
  startAll(standby);
  await atStandby.put("k", "v");
  await awaitFollowing(source);
  expect(await atSource.get("k")).toBe("v");
});

import { heapStats } from "bun:jsc";
import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { defaultHistory } from "../../../src/config/defaults.ts";
import { makeAuthority } from "../../../src/env/crypto/authority.ts";
import { SessionTable } from "../../../src/kv/session-table.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { LoadHistory } from "../../../src/service/activity/load-history.ts";
import type { SessionStamp } from "../../../src/wire/command-head.ts";
import { sessionLifeMs } from "../../../src/wire/state-limits.ts";
import { eachSeedLater } from "../../support/seed.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";
import { Site } from "./site.ts";

// Goal: files, backups, timers and live objects level off.
// Method: every other day, the cluster works for a second or two, and the clocks of all machines jump over the rest.

afterAll(cleanUp);

const dayMs = 86_400_000;

/**
 * The 100 days have only a minute of work, in which bounded structures would still be filling. So the block caches are small,
 * each step of the load's history counts four times, and sessions, whose clock ignores the jumps, expire after 10 s.
 */
function shrinkBounds(): Disposable {
  const { open } = Store;
  const { add } = LoadHistory.prototype;
  const { admit, record } = SessionTable.prototype;
  const speed = sessionLifeMs / 10_000;
  const fast = (stamp: SessionStamp): SessionStamp => ({ ...stamp, bornMs: stamp.bornMs * speed });
  Store.open = (env, directory, options) => open(env, directory, { ...options, cacheBytesMax: 32 << 10 });
  LoadHistory.prototype.add = function (step) {
    for (let count = 0; count < 4; count++) add.call(this, step);
  };
  SessionTable.prototype.admit = function (stamp, principal, clockMs) {
    return admit.call(this, fast(stamp), principal, clockMs * speed);
  };
  SessionTable.prototype.record = function (stamp, principal, index, clockMs, ...result) {
    record.call(this, fast(stamp), principal, index, clockMs * speed, ...result);
  };
  return {
    [Symbol.dispose]: () => {
      Store.open = open;
      LoadHistory.prototype.add = add;
      Object.assign(SessionTable.prototype, { admit, record });
    },
  };
}

type Sample = Readonly<Record<"objects" | "indexArrays" | "files" | "backups" | "timers", number>>;

function sampleOf({ world, store }: Site): Sample {
  Bun.gc(true);
  const { objectTypeCounts: types } = heapStats();
  const objects = ["Object", "Array", "Function", "Promise", "Uint8Array", "Map", "Set"].reduce(
    (sum, type) => sum + (types[type] ?? 0),
    0,
  );
  const files = world.machines.reduce((sum, { disk }) => sum + disk.snapshot().size, 0);
  const timers = world.clock.pendingCount;
  return { objects, indexArrays: types["Uint32Array"]!, files, backups: store.names.length, timers };
}

const meanOf = (samples: readonly Sample[], name: keyof Sample): number =>
  samples.reduce((sum, each) => sum + each[name], 0) / samples.length;

/**
 * Each merge makes the number of tables swing, and with it that of all objects by thousands, which would hide a small leak.
 * The arrays of the tables' indexes measure the swing. This is the least-squares slope of the objects over these arrays.
 */
function objectsPerIndexArrayOf(samples: readonly Sample[]): number {
  const mean = meanOf(samples, "indexArrays");
  const covarianceWith = (name: keyof Sample): number =>
    samples.reduce((sum, each) => sum + (each.indexArrays - mean) * each[name], 0);
  return covarianceWith("objects") / covarianceWith("indexArrays");
}

test("in 100 days of backups, retention, restore tests, expiry and renewed certificates, files and objects level off", () =>
  eachSeedLater(1, async (prng) => {
    using _ = shrinkBounds();
    const ca = `${temporaryDirectory()}/ca.crt`;
    const renew = async (nowMs: number) => {
      const validity = { notBefore: new Date(nowMs - dayMs), notAfter: new Date(nowMs + 40 * dayMs) };
      writeFileSync(ca, (await makeAuthority("storage", validity)).cert);
    };
    const settings = { everyMs: 2_000, keep: 2, testEveryMs: 9 * dayMs, ca };
    const site = new Site(prng.u32(), settings, {}, { isStopped: true });
    const { world, store, client } = site;
    Object.assign(world.limits, { memtableBytes: 64 << 10, segmentBytes: 64 << 10, logTailEntries: 50 });
    await renew(world.clock.wallMs());
    const history = { ...defaultHistory, revisions: 100, leastMs: 1_000 };
    for (const machine of world.machines) site.start(machine, { history });
    store.stepMs = 20;
    const samples: Sample[] = [];
    const counts = { renewals: 0, tests: 0, removals: 0 };
    store.onRemove = () => counts.removals++;
    for (let day = 2; day <= 100; day += 2) {
      await using visitor = world.client(15_000);
      const lease = await world.wait(visitor.leases.grant({ ttlMs: prng.int(1_000, 3_000) }));
      const value = "v".repeat(prng.int(1_000, 4_000));
      await world.wait(visitor.put(`leased/${day}`, value, { lease }));
      await world.wait(visitor.put(`timed/${day}`, value, { ttlMs: prng.int(1, 3) * dayMs }));
      for (let at = 0; at < 5; at++) await site.put(`kept/${prng.int(1, 10)}`, value);
      await world.wait(visitor.close());
      await store.run(500);
      await site.settle();
      if (world.leader.server.security.warnings.length > 0) {
        await renew(world.clock.wallMs());
        counts.renewals++;
      }
      if (site.status.testAgeMs < dayMs) counts.tests++;
      // The logs of the test itself would grow.
      for (const lines of [site.lines, ...world.machines.flatMap(({ lines, warnings }) => [lines, warnings])])
        lines.length = 0;
      for (const map of [store.changes, store.readyAtMs]) map.clear();
      world.net.forgetClosed();
      // The stores have their usual number of runs by day 40.
      if (day >= 42) samples.push(sampleOf(site));
      world.clock.standStill(2 * dayMs);
      store.nowMs += 2 * dayMs;
    }
    // Days 42 to 70 are compared with days 72 to 100. One object that each member kept for each write would add 360.
    const [early, late] = [samples.slice(0, 15), samples.slice(15)];
    const growthOf = (name: keyof Sample): number => meanOf(late, name) - meanOf(early, name);
    expect(growthOf("objects") - objectsPerIndexArrayOf(samples) * growthOf("indexArrays")).toBeLessThan(300);
    const leastOf = (period: Sample[]): number => Math.min(...period.map(({ objects }) => objects));
    expect(leastOf(late) - leastOf(early)).toBeLessThan(1_500);
    for (const name of ["files", "backups", "timers"] as const)
      expect(meanOf(late, name), name).toBeLessThan(1.3 * meanOf(early, name));
    expect(await world.wait(client.count())).toBeLessThan(20);
    expect(counts.renewals).toBeWithin(6, 11);
    expect([counts.tests > 3, counts.removals > 20]).toEqual([true, true]);
    await world.wait(client.close());
    await world.stop();
  }));

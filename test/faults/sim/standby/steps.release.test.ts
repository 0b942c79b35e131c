// Goal: each step of seeding and promotion survives a fault, and each mistake is met with its cause.

import { expect, spyOn, test } from "bun:test";
import { defaultHistory, defaultLimits } from "../../../../src/config/defaults.ts";
import { emptyBytes } from "../../../../src/lib/bytes.ts";
import { forceNewCluster } from "../../../../src/server/start/force.ts";
import { Snapshots } from "../../../../src/service/snapshots.ts";
import { SourceSide } from "../../../../src/standby/source-side.ts";
import { supportedLevel } from "../../../../src/wire/feature-level.ts";
import { expected } from "./sites.ts";
import { statusOf, withSites } from "./with-sites.ts";

test.each(["kill", "lost", "kept", "torn"])(
  "a seed survives a crash (%s) at each operation of the disk",
  (fate) =>
    withSites([1, 1], async ({ world, b, client, caughtUp }) => {
      const [first] = b.machines;
      let step = 0;
      for (let hasCrashed = true; hasCrashed; step++) {
        b.wipe();
        hasCrashed = false;
        first.disk.stopAt("", step, () => {
          if (first.server?.isLeader) return;
          hasCrashed = true;
          first.crash(fate);
        });
        b.start();
        await world.until("it leads or has crashed", () => hasCrashed || first.server?.isLeader);
        first.disk.stopAt("never", 0, () => {});
        await client.put("step", `${step}`);
        b.start();
        await caughtUp();
        expect(first.disk.exists("data/seeding")).toBe(false);
      }
      expect(step).toBeGreaterThan(40);
    }),
);

const faults = {
  "a crash of the standby's leader": ({ b }) => (b.leader ?? b.machines[0]).crash(),
  "a crash of the source's leader": ({ a }) => (a.leader ?? a.machines[0]).crash(),
  "a crash of all": ({ a, b }) => [a.crash(), b.crash()],
  "a cut link": ({ cut }) => cut("drop"),
  "an abort": ({ world, b }) => world.ask(b, { type: "abort" }),
};

test.each(Object.keys(faults))("a promotion survives %s at any moment", async (name) => {
  const rolesAtFault = new Set();
  for (let afterMs = 0; !rolesAtFault.has("fenced primary"); afterMs += 3)
    await withSites([3, 3], async (parts) => {
      const { world, a, b, client, caughtUp } = parts;
      b.start();
      await caughtUp();
      const promoted = world.promote(b);
      const written = client.put("last", "1", { timeoutMs: 1000 }).catch(expected);
      await world.sleep(afterMs);
      rolesAtFault.add(
        `${a.record.role} ${b.record.role}${b.record.attempt && b.record.role !== "primary" ? " promoting" : ""}`,
      );
      await faults[name](parts);
      await world.sleep(1500);
      world.net.healAll();
      for (const site of [a, b]) site.start();
      await promoted;
      if (name === "an abort")
        await world.until("one takes writes", () => [a, b].some(({ record }) => record.role === "primary"));
      await world.until(
        "it is promoted",
        async () => (await world.promote(b)) && b.record.role === "primary",
      );
      const found = await b.client({ timeoutMs: 10_000 }).get("last");
      if (typeof (await written) === "number") expect(found).toBe("1");
      else if ((await written).outcome !== "unknown") expect(found).toBeUndefined();
    });
  expect([...rolesAtFault]).toEqual([
    "primary following",
    "primary following promoting",
    "fenced following promoting",
    "fenced primary",
  ]);
});

test("a fence that arrives after its abort is lifted", () =>
  withSites([1, 1], async ({ world, a, b, client, caughtUp, cut }) => {
    b.start();
    await caughtUp();
    world.lineage.changed = (_, step) => step === "attempt" && cut("hold");
    const promoted = world.promote(b);
    await world.until("an attempt", () => b.record.attempt);
    const { attempt } = b.record;
    expect((await world.ask(b, { type: "abort" })).liftProblem).toContain("is unreachable");
    await promoted;
    const successor = { kind: "kvraft", clusterId: attempt, address: "b1:5001" };
    const fence = { type: "fence", attempt, clusterId: client.clusterId, successor };
    expect((await world.ask(a, fence)).record.role).toBe("fenced");
    world.net.healAll();
    await world.until("the fence is lifted", () => a.record.role === "primary");
    expect((await world.ask(a, fence)).message).toContain("that promotion is over");
    expect(
      (await world.ask(a, { ...fence, attempt: client.clusterId, clusterId: attempt })).message,
    ).toContain("it is the cluster");
    expect([a.record.role, b.record.role]).toEqual(["primary", "following"]);
  }));

test("no compaction overtakes a slow seed", () =>
  withSites(
    [1, 1],
    async ({ world, b, client, caughtUp }) => {
      for (let at = 0; at < 12; at++) await client.put(`large ${at}`, "v".repeat(200_000));
      b.start();
      let writes = 0;
      for (; b.record === undefined; writes++) {
        await client.put("busy", `${writes}`, { lease: await client.leases.grant({ ttlMs: 300 }) });
        await client.compact();
        await world.sleep(100);
      }
      expect(writes).toBeGreaterThan(15);
      await caughtUp();
      expect(b.machines[0].disk.list("data/standby-seed")).toEqual([]);
    },
    { limits: { ...defaultLimits, transferBytesPerSecond: 1024 * 1024 } },
  ));

test("a seed takes more than a small piece in each round trip", () =>
  withSites([1, 1], async ({ world, a, b, client, caughtUp }) => {
    for (let at = 0; at < 80; at++) await client.put(`large ${at}`, "v".repeat(130_000));
    world.between(a.machines, b.machines, (from, to) => world.net.clog(from, to, 50));
    using reads = spyOn(Snapshots.prototype, "read");
    b.start();
    await caughtUp();
    expect(reads.mock.calls.length).toBeWithin(5, 12);
  }));

test("a standby is seeded only when all its servers answer, and have the setting", () =>
  withSites([1, 3], async ({ world, b, caughtUp }) => {
    const { standby, ...without } = b.settings;
    for (const lacking of [[0], [2]]) {
      for (const [place, machine] of b.machines.entries()) {
        b.settings = lacking.includes(place) ? without : { ...without, standby };
        machine.start();
      }
      await world.sleep(3000);
      expect(b.machines.map(({ member }) => member)).toEqual([undefined, undefined, undefined]);
      b.crash();
    }
    b.settings = { ...without, standby, rejoin: { perDay: 5 } };
    b.start();
    await world.sleep(3000);
    expect(b.record).toBeUndefined();
    await world.until("kvraft form seeds it", async () => {
      for (const { server } of b.machines) server.allowFormation();
      return b.record;
    });
    await caughtUp();
  }));

test.each([
  ["goes on with other writes", 20],
  ["stays idle", 0],
])("a source that was set back to a copy of its disk, and %s, halts the standby for good", (_, writes) =>
  withSites([1, 1], async ({ world, a, b, client, caughtUp, halts, cut }) => {
    const [{ disk }] = a.machines;
    a.crash();
    const copy = new Map(Array.from(disk.files(), ([path, bytes]) => [path, bytes.slice()]));
    a.start();
    b.start();
    await client.put("lost", "1");
    await caughtUp();
    cut("drop");
    a.crash();
    disk.wipe();
    disk.load(copy);
    // Its revisions are no longer the primary's.
    world.sites.shift();
    await world.sleep(2000);
    a.start();
    for (let at = 0; at < writes; at++) await a.client({ timeoutMs: 20_000 }).put("other", `${at}`);
    world.net.healAll();
    expect(await halts()).toEqual({ kind: "diverged", text: expect.stringContaining("was reverted") });
    const reader = b.client();
    expect((await reader.get("lost").catch(expected)).code).toBe("ErrStandby");
    expect((await reader.getStale("lost")).value).toBeDefined();
    expect((await world.promote(b, true)).role).toBe("primary");
    expect(await reader.get("lost")).toBe("1");
  }),
);

test("a source that was set back within the second of its last write halts the standby", () =>
  withSites([1, 1], async ({ world, a, b, client, caughtUp, halts, cut }) => {
    const [{ disk }] = a.machines;
    b.start();
    await caughtUp();
    await world.sleep(2000);
    await client.put("k", "copied");
    const copy = new Map(Array.from(disk.files(), ([path, bytes]) => [path, bytes.slice()]));
    await client.put("k", "lost");
    await caughtUp();
    cut("drop");
    a.crash();
    disk.wipe();
    disk.load(copy);
    world.sites.shift();
    a.start();
    for (let at = 0; at < 20; at++) await a.client({ timeoutMs: 20_000 }).put("k", `${at}`);
    world.net.healAll();
    expect(await halts()).toEqual({ kind: "diverged", text: expect.stringContaining("was reverted") });
  }));

/** No build has that level yet, so the source only claims it. */
function claimNextLevel() {
  const { feed } = SourceSide.prototype;
  return spyOn(SourceSide.prototype, "feed").mockImplementation(async function (request) {
    return { ...(await feed.call(this, request)), level: supportedLevel + 1 };
  });
}

test("a source of a newer level seeds nothing, and halts a standby until that supports the level", () =>
  withSites([1, 1], async ({ world, b, client, caughtUp, halts }) => {
    {
      using _newer = claimNextLevel();
      b.start();
      await world.sleep(5000);
      expect(b.record).toBeUndefined();
    }
    await caughtUp();
    {
      using _newer = claimNextLevel();
      expect(await halts()).toEqual({
        kind: "halted",
        text: expect.stringMatching(`has level ${supportedLevel + 1}.*upgrade the standby's servers`),
      });
      await client.put("plain", "2");
      await world.sleep(5000);
      expect((await b.client().getStale("plain")).value.valueText).toBe("1");
    }
    await caughtUp();
    expect(await b.client().get("plain")).toBe("2");
  }));

test("a cut that the history does not bridge halts the standby, and the status had told how long one may be", () =>
  withSites(
    [1, 1],
    async ({ world, b, client, caughtUp, halts, cut }) => {
      b.start();
      const write = async (ms) => {
        for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; await world.sleep(100))
          await client.put("k", "v");
      };
      await write(20_000);
      const { bridgeMs } = statusOf(b);
      expect(bridgeMs).toBeWithin(9000, 12_000);
      cut("silent");
      await write(0.8 * bridgeMs);
      expect(statusOf(b).lagMs).toBeWithin(0.8 * bridgeMs - 200, 0.8 * bridgeMs + 1000);
      world.net.healAll();
      await caughtUp();
      cut("drop");
      await write(bridgeMs + 35_000);
      world.net.healAll();
      expect((await halts()).text).toContain("compacted");
    },
    { history: { ...defaultHistory, revisions: 100, leastMs: 1000 } },
  ));

test("with clocks that are hours apart, keys keep their time to live, and the promotion waits for the clocks", () =>
  withSites([1, 1], async ({ world, b, client, caughtUp }) => {
    // The estimate may be some milliseconds short, and the message rounds down.
    b.machines[0].skewMs = 5 * 3_600_000 + 1000;
    b.start();
    await client.put("brief", "1", { ttlMs: 3_600_000 });
    await caughtUp();
    await world.sleep(3000);
    expect(await b.client().get("brief")).toBe("1");
    expect(statusOf(b).lagMs).toBeLessThan(1000);
    expect(b.leader.member.standby.warnings).toEqual([expect.stringContaining("clocks are 5h apart")]);
    expect((await world.promote(b)).message).toContain("clocks are 5h apart");
    b.machines[0].process.skewMs = 0;
    await world.sleep(3000);
    expect(b.leader.member.standby.warnings).toEqual([]);
    expect((await world.promote(b)).role).toBe("primary");
    expect(await b.client().get("brief")).toBe("1");
  }));

test("a fenced cluster whose successor is lost is promoted only by force", () =>
  withSites([1, 1], async ({ world, a, b, client, caughtUp }) => {
    b.start();
    await caughtUp();
    const watched = Array.fromAsync(client.watch({ prefix: "" })).catch(expected);
    await world.sleep(100);
    await world.promote(b);
    const refusal = { code: "ErrFenced", message: expect.stringContaining("b1:5001") };
    for (const call of [watched, client.put("k", "v"), client.get("k")])
      expect(await call.catch(expected)).toMatchObject(refusal);
    b.crash();
    expect((await world.promote(a)).message).toContain("this cluster is fenced");
    expect((await world.promote(a, true)).role).toBe("primary");
    expect(await client.put("k", "v")).toBeGreaterThan(2 ** 32);
  }));

test.each([true, false])(
  "a new cluster that is forced from a standby goes on following (hard links: %p)",
  (hasLinks) =>
    withSites([1, 3], async ({ world, b, client, caughtUp }) => {
      b.start();
      await caughtUp();
      await world.sleep(1000);
      b.crash();
      await client.put("meanwhile", "1");
      const [survivor] = b.machines.splice(0);
      b.machines.push(survivor);
      survivor.disk.hasLinks = hasLinks;
      b.prepare = (config, options) => forceNewCluster(config, options);
      b.start();
      await caughtUp();
      expect(await world.ask(b, { type: "compare", revision: 0, start: emptyBytes })).toMatchObject({
        keys: 3,
        differingCount: 0,
      });
      expect((await world.promote(b)).role).toBe("primary");
    }),
);

test("a call of a source that is down names that cause, also if another call fails meanwhile", () =>
  withSites([1, 1], async ({ world, a, b, caughtUp }) => {
    b.start();
    await caughtUp();
    a.crash();
    const read = b.client().get("plain").catch(expected);
    await world.sleep(2000);
    const { obstacle } = await world.ask(b, { type: "plan" });
    expect(obstacle).toMatch(/is unreachable \((?!Cannot ask).*a1:5001/);
    await read;
  }));

test("a fenced cluster does not show its successor as a standby, also after a promotion by force", () =>
  withSites([1, 1], async ({ world, a, b, caughtUp }) => {
    b.start();
    await caughtUp();
    expect(statusOf(a).standbys).toHaveLength(1);
    await world.promote(b);
    expect([statusOf(a).role, statusOf(a).standbys]).toEqual(["fenced", undefined]);
    b.crash();
    await world.promote(a, true);
    expect([statusOf(a).role, statusOf(a).standbys]).toEqual(["primary", undefined]);
  }));

test("the lag keeps growing while a standby has no leader, and after its election", () =>
  withSites([1, 3], async ({ world, b, client, caughtUp, cut }) => {
    b.start();
    await caughtUp();
    await world.sleep(4000);
    cut("drop");
    await client.put("missing", "1");
    const writtenAtMs = world.nowMs;
    const checkLags = async (forMs) => {
      for (const untilMs = world.nowMs + forMs; world.nowMs < untilMs; await world.sleep(10))
        for (const { member } of b.machines)
          expect(member.standby.lagMs + 250).toBeGreaterThan(world.nowMs - writtenAtMs);
    };
    world.between(b.machines, b.machines, (from, to) => world.net.cut(from, to, "drop"));
    await checkLags(3000);
    expect(b.leader).toBeUndefined();
    world.between(b.machines, b.machines, (from, to) => world.net.heal(from, to));
    await checkLags(4000);
    expect(b.leader).toBeDefined();
  }));

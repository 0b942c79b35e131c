// Goal: after a failover there is one primary wherever the clusters can know it, and no advice makes a second one.
import { expect, test } from "bun:test";
import { emptyBytes } from "../../../../src/lib/bytes.ts";
import { login } from "./site.ts";
import { expected } from "./sites.ts";
import { withPairOf, withSites } from "./with-sites.ts";

const patient = { timeoutMs: 20_000 };
const outcomeOf = (call) =>
  call.then(
    () => "done",
    ({ code }) => code,
  );
const warningsOf = (site) => site.leader?.member.standby.warnings ?? [];

/** Runs `story` with two sites that name each other. */
function withPair(size: number, story) {
  return withPairOf(size, 1000, async (parts) => {
    const { world, a, b } = parts;
    const force = (site) =>
      world.until("it is forced", async () => (await world.promote(site, true)).role === "primary");
    const restart = async (...sites) => {
      for (const site of sites) site.crash();
      for (const site of sites) site.start();
      await world.sleep(8000);
    };
    await story({ ...parts, force, restart, roles: () => [a.record.role, b.record.role] });
  });
}

test.each([1, 3])("an old primary of %d members comes back fenced, and has acknowledged no write", (size) =>
  withPair(size, async ({ world, a, b, force, roles }) => {
    a.crash();
    await force(b);
    const write = outcomeOf(a.client(patient).put("k", "v"));
    a.start();
    expect(await write).toBe("ErrFenced");
    await world.sleep(10_000);
    expect(roles()).toEqual(["fenced", "primary"]);
    expect(a.record.trouble.text).toContain("has fenced itself");
    expect(b.record.trouble).toBeUndefined();
  }),
);

test("the last writes of a fenced old primary can be read, also with authentication and through a follower", () =>
  withPair(3, async ({ world, a, b, client, caughtUp, cut, force }) => {
    await client.users.add(login.user, login.password);
    await client.users.grant(login.user, "admin");
    await client.auth.enable();
    await world.sleep(1000);
    await caughtUp();
    cut("drop");
    const revision = await client.put("lost", "1");
    a.crash();
    world.net.healAll();
    await force(b);
    a.start();
    await world.until("it explains its fence", () =>
      a.record.trouble?.text.includes(`--revision ${revision}`),
    );
    await world.until("it compares the two", () => warningsOf(a).length === 2);
    expect(warningsOf(a)).toEqual([
      expect.stringMatching(
        `^this cluster: no promotion on record; last write at revision ${revision}, at \\d{4}-`,
      ),
      expect.stringMatching(
        `: promoted by force at \\d{4}-.*Z, after revision ${revision - 1}; no write since then$`,
      ),
    ]);
    for (const machine of a.machines) {
      const reader = Object.assign(Object.create(a), { machines: [machine] }).client({
        pinned: true,
      });
      const records = await reader.scan({ revision }).toArray();
      expect(records.map(({ keyText }) => keyText)).toEqual(["leased", "lost", "plain"]);
      for (const options of [{}, { revision: revision + 1 }])
        expect(await outcomeOf(reader.scan(options).toArray())).toBe("ErrFenced");
    }
  }));

test("an old primary asks for a minute, and its writes wait for 2 s of that", () =>
  withPair(3, async ({ world, a, b, cut, force, roles }) => {
    a.crash();
    await force(b);
    cut("silent");
    a.start();
    await world.until("it has a leader", () => a.leader?.member?.status.isLeading);
    const beganMs = world.nowMs;
    await a.client(patient).put("k", "v");
    expect(world.nowMs - beganMs).toBeWithin(1800, 2500);
    await world.sleep(20_000);
    a.leader.crash();
    await world.sleep(20_000);
    world.net.healAll();
    await world.until("it is fenced", () => a.record.role === "fenced");
    expect(roles()).toEqual(["fenced", "primary"]);
  }));

test("an old primary that has had no answer for a minute has kept running, and both sides say what each has", () =>
  withPair(1, async ({ world, a, b, cut, force, roles }) => {
    a.crash();
    await force(b);
    cut("drop");
    a.start();
    const [old, young] = [await a.client(patient).put("k", "old"), await b.client(patient).put("k", "new")];
    await world.sleep(65_000);
    world.net.healAll();
    await world.until("both report", () =>
      [a, b].every(({ record }) => record.trouble?.kind === "two primaries"),
    );
    expect(roles()).toEqual(["primary", "primary"]);
    expect(a.record.trouble.text).toContain("was promoted in place of this one");
    expect(b.record.trouble.text).toContain("was replaced by this one");
    const sides = [
      `: no promotion on record; last write at revision ${old}, at \\d{4}-`,
      `: promoted by force at \\d{4}-.*Z, after revision ${old - 1}; last write at revision ${young}, at \\d{4}-`,
    ];
    const lines = ([own, other], name) => [
      expect.stringMatching(`^this cluster${own}`),
      expect.stringMatching(`^the cluster kvraft://${name}:5001${other}`),
    ];
    expect(warningsOf(a)).toEqual(lines(sides, "b1"));
    expect(warningsOf(b)).toEqual(lines(sides.toReversed(), "a1"));
  }));

test("a drill stops no primary: not by a rolling restart, and not by a whole one once it is known", () =>
  withPair(3, async ({ world, a, b, cut, force, restart, roles }) => {
    cut("drop");
    await force(b);
    for (const machine of a.machines) {
      machine.crash();
      machine.start();
      await world.sleep(2000);
    }
    world.net.healAll();
    await world.until("it knows", () => a.record.trouble?.kind === "two primaries");
    await restart(a);
    expect(roles()).toEqual(["primary", "primary"]);
    await a.client().put("k", "v");
  }));

test("a detach ends the protection", () =>
  withPair(1, async ({ world, a, b, force, restart, roles }) => {
    a.crash();
    await force(b);
    expect(await world.ask(b, { type: "detach", isForced: false })).toEqual({ leases: 0, detached: true });
    expect(await world.ask(b, { type: "detach", isForced: false })).toEqual({ leases: 0, detached: false });
    await restart(a);
    expect(roles()).toEqual(["primary", "primary"]);
    expect(a.record.trouble.text).toContain("because of a detach there");
  }));

test("a primary that is kept by a detach stays, also if it has never seen the drill, until the other site follows again", () =>
  withPair(1, async ({ world, a, b, cut, force, restart, roles }) => {
    cut("drop");
    await force(b);
    b.crash();
    expect(await world.ask(a, { type: "detach", isForced: false })).toEqual({ leases: 0, detached: true });
    world.net.healAll();
    await restart(a);
    expect(warningsOf(a)).toEqual([expect.stringContaining('After "kvraft standby detach"')]);
    await restart(a, b);
    expect(roles()).toEqual(["primary", "primary"]);
    expect(a.record.trouble.text).toContain("because of a detach here");
    b.wipe();
    world.sites.length = 1;
    b.start();
    await world.until("it is protected again", () => a.record.trouble === undefined);
    expect([a.record.withdrawn, warningsOf(a)]).toEqual([[], []]);
  }));

test("a primary that regains its quorum after a failover fences itself, and has acknowledged no write", () =>
  withPair(3, async ({ world, a, b, force }) => {
    const lost = a.machines.filter((machine) => machine !== a.leader);
    for (const machine of lost) machine.crash();
    await world.sleep(3000);
    await force(b);
    await world.sleep(70_000);
    const write = outcomeOf(a.client(patient).put("k", "v"));
    lost[0].start();
    expect(await write).toBe("ErrFenced");
  }));

test("a primary that only serves reads on full disks allows a failover, then serves no more, and fences itself when it has space again", () =>
  withPair(3, async ({ world, a, b, force }) => {
    await world.sleep(70_000);
    const { leader } = a;
    await a.client().put("k", "old");
    const watched = outcomeOf(Array.fromAsync(a.client(patient).watch({ key: "k" })));
    await world.sleep(1000);
    for (const { weather } of a.machines) weather.isFull = true;
    void outcomeOf(a.client().put("large", "v".repeat(600_000)));
    await world.sleep(7000);
    for (const site of [a, b]) expect(await site.client().get("k")).toBe("old");
    const told = [];
    for (const { member } of a.machines)
      member.standby.atChange(() => told.push(member.standby.servedRole.role));
    await force(b);
    await world.sleep(10_000);
    expect([a.leader === leader, a.record.role]).toEqual([true, "primary"]);
    expect([await outcomeOf(a.client().get("k")), await watched]).toEqual(["ErrFenced", "ErrFenced"]);
    expect(told).toEqual(["fenced", "fenced", "fenced"]);
    for (const { weather } of a.machines) weather.isFull = false;
    await world.until("it is fenced", () => a.record.role === "fenced");
  }));

test("a primary that gets space right after the earliest possible failover fences itself", () =>
  withPair(3, async ({ world, a, b, force }) => {
    await world.sleep(70_000);
    for (const { weather } of a.machines) weather.isFull = true;
    void outcomeOf(a.client().put("large", "v".repeat(600_000)));
    await force(b);
    for (const { weather } of a.machines) weather.isFull = false;
    await world.until("it is fenced", () => a.record.role === "fenced");
  }));

test("a fence that could not be committed outlasts an election and the loss of the other site", () =>
  withPair(3, async ({ world, a, b, force }) => {
    await world.sleep(70_000);
    for (const { weather } of a.machines) weather.isFull = true;
    void outcomeOf(a.client().put("large", "v".repeat(600_000)));
    await force(b);
    await world.sleep(10_000);
    b.crash();
    a.leader.crash();
    await world.sleep(3000);
    for (const { weather } of a.machines) weather.isFull = false;
    expect(await outcomeOf(a.client(patient).put("k", "v"))).toBe("ErrFenced");
    await world.until("it is fenced", () => a.record.role === "fenced");
  }));

test("a paused follower that alone reaches the copy of a drill does not act as fenced", () =>
  withPair(3, async ({ world, a, b, cut, force }) => {
    await world.sleep(70_000);
    cut("drop");
    await force(b);
    world.net.healAll();
    const follower = a.machines.find((machine) => machine !== a.leader);
    world.between(
      a.machines.filter((machine) => machine !== follower),
      b.machines,
      (from, to) => world.net.cut(from, to, "drop"),
    );
    for (let pauseMs = 6000; pauseMs < 14_000; pauseMs += 1010) {
      follower.process.pause(pauseMs);
      await world.sleep(pauseMs + 3000);
      expect(follower.member.standby.servedRole.role).toBe("primary");
    }
  }));

test.each([1, 3])("a primary of %d members that was paused during a failover fences itself", (size) =>
  withPair(size, async ({ world, a, b, force }) => {
    const client = a.client({ timeoutMs: 60_000 });
    await client.put("k", "before");
    for (const machine of a.machines) machine.process.pause(30_000);
    await force(b);
    const write = outcomeOf(client.put("k", "after"));
    await world.until("it is fenced", () => a.record.role === "fenced", 40_000);
    expect(await write).toBe("ErrFenced");
  }),
);

test("neither a short loss of the quorum nor a member that was cut off for long ends a drill", () =>
  withPair(3, async ({ world, a, b, cut, force }) => {
    cut("drop");
    await force(b);
    const [first, second] = a.machines.filter((machine) => machine !== a.leader);
    world.between([first], a.machines, (from, to) => world.net.cut(from, to, "drop"));
    await world.sleep(15_000);
    second.crash();
    await world.sleep(5000);
    second.start();
    world.net.healAll();
    await world.until("it knows", () => a.record.trouble?.kind === "two primaries");
  }));

test("a primary whose login is refused keeps that error through elections, and fences itself once the login works", () =>
  withPair(3, async ({ world, a, b, client, caughtUp, force, restart }) => {
    await client.users.add(login.user, login.password);
    await client.users.grant(login.user, "admin");
    await client.auth.enable();
    const { settings } = a;
    a.settings = { ...settings, standby: { ...settings.standby, user: undefined } };
    await restart(a);
    await caughtUp();
    const { version } = a.record;
    for (const machine of a.machines) {
      machine.crash();
      machine.start();
      await world.sleep(13_000);
    }
    expect(a.record.trouble.text).toMatch(/cannot check .* refuses the login.*standby\.user/);
    expect(a.record.version).toBe(version);
    a.crash();
    await force(b);
    a.start();
    await world.until("it reports an error", () => a.record.trouble?.text.includes("standby.user"), 20_000);
    a.settings = settings;
    await restart(a);
    expect(a.record.role).toBe("fenced");
  }));

test("the error about a refused login ends when standby.of is removed", () =>
  withPair(1, async ({ world, a, b, client, force, restart }) => {
    await client.users.add(login.user, login.password);
    await client.users.grant(login.user, "admin");
    await client.auth.enable();
    await world.sleep(3000);
    a.crash();
    await force(b);
    a.settings = { ...a.settings, standby: { ...a.settings.standby, user: undefined } };
    a.start();
    await world.until("it reports an error", () => a.record.trouble?.text.includes("standby.user"), 20_000);
    a.settings = { ...a.settings, standby: undefined };
    await restart(a);
    expect(a.record.trouble).toBeUndefined();
  }));

test("a force at the fenced cluster overrules the other one, so that one yields at its next start", () =>
  withPair(1, async ({ a, b, force, restart, roles }) => {
    a.crash();
    await force(b);
    await restart(a);
    for (const [winner, loser, wanted] of [
      [a, b, ["primary", "fenced"]],
      [b, a, ["fenced", "primary"]],
    ]) {
      loser.crash();
      await force(winner);
      await restart(a, b);
      expect(roles()).toEqual(wanted);
      await restart(a, b);
      expect(roles()).toEqual(wanted);
    }
  }));

test.each([false, true])(
  "of two forced clusters, neither yields unless it was overruled (detached: %p)",
  (detaches) =>
    withPair(1, async ({ world, a, b, cut, force, restart }) => {
      world.lineage.changed = (_, step) => step === "fence" && cut("drop");
      await world.promote(b);
      world.sites.length = 0;
      await force(b);
      await force(a);
      if (detaches) await world.ask(a, { type: "detach", isForced: false });
      a.crash();
      b.crash();
      world.net.healAll();
      await restart(a, b);
      const records = [a, b].map((site) => site.leader.member.standby.record);
      expect(records.map(({ role, trouble }) => `${role}: ${trouble.kind}`)).toEqual(
        Array(2).fill("primary: two primaries"),
      );
    }),
);

/** Runs `story` with a second standby `c`, which lacks the last write of `a`. */
function withSecondStandby(story) {
  return withPair(1, async (parts) => {
    const { world, a, b, client, caughtUp } = parts;
    const c = world.add("c", 1);
    c.follow(a);
    c.start();
    await world.until("it follows", () => c.leader?.member?.standby.lagMs < 500);
    c.crash();
    await client.put("missed", "1");
    await caughtUp();
    const pointAtSuccessor = () => {
      c.crash();
      c.follow(b);
      c.start();
    };
    await story({ ...parts, c, pointAtSuccessor });
  });
}

test("a second standby is told its source's successor, and follows that without a new seed", () =>
  withSecondStandby(async ({ world, a, b, c, halts, pointAtSuccessor }) => {
    await world.promote(b);
    await world.until("the old primary follows", () => b.record.other === undefined);
    c.start();
    expect((await halts(c)).text).toContain("set standby.of to kvraft://b1:5001");
    const { warnings, isOtherRunning } = await world.ask(c, { type: "plan" });
    expect([isOtherRunning, ...warnings]).toEqual([true, expect.stringContaining("b1:5001 has replaced")]);
    await b.client().put("later", "1");
    pointAtSuccessor();
    await world.until("it follows", () => c.record.trouble === undefined);
    expect(c.record.other.clusterId).toBe(a.record.other.clusterId);
    await b.client().put("last", "1");
    expect(await c.client().get("last")).toBe("1");
    const compared = await world.ask(c, { type: "compare", revision: 0, start: emptyBytes });
    expect(compared).toMatchObject({ keys: 5, differingCount: 0 });
  }));

test.each(["forced", "compacted"])("a second standby whose successor was %s is told only to seed", (how) =>
  withSecondStandby(async ({ world, a, b, c, force, halts, pointAtSuccessor }) => {
    if (how === "forced") a.crash();
    await (how === "forced" ? force(b) : world.promote(b));
    await b.client().compact();
    pointAtSuccessor();
    const { text } = await halts(c);
    expect(text).toMatch(
      /b1:5001 \(cluster .*\) has replaced its source kvraft:\/\/a1:5001.*To seed it again/,
    );
    expect(text).not.toContain("--force");
    expect((await world.ask(c, { type: "plan" })).isOtherRunning).toBe(true);
  }),
);

test("a second standby does not follow a successor that has another history with the same revisions", () =>
  withSites([1, 1], async ({ world, a, b, client, caughtUp }) => {
    const [{ disk }] = a.machines;
    const c = world.add("c", 1);
    c.follow(a);
    a.crash();
    const copy = new Map(Array.from(disk.files(), ([path, bytes]) => [path, bytes.slice()]));
    a.start();
    c.start();
    const revision = await client.put("k", "first history");
    await world.until("it follows", () => c.leader?.member?.status.revision === revision);
    for (const site of [a, c]) site.crash();
    disk.wipe();
    disk.load(copy);
    world.lineage.revisions.delete(revision);
    world.sites.pop();
    a.start();
    expect(await a.client(patient).put("k", "second history")).toBe(revision);
    b.start();
    await caughtUp();
    await world.promote(b);
    c.follow(b);
    c.start();
    const trouble = () => c.leader?.member?.standby.record.trouble;
    await world.until("it halts", trouble);
    expect(trouble().text).toContain("has replaced its source");
    expect((await c.client().get("k").catch(expected)).code).toBe("ErrStandby");
  }));

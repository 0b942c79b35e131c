// Goal: a primary that has kept serving yields to a failover, and never to a drill.
import { expect, spyOn, test } from "bun:test";
import { checksOf, judge } from "../../../../src/api/conditions.ts";
import { SourceError } from "../../../../src/standby/source.ts";
import { login } from "./site.ts";
import { expected } from "./sites.ts";
import { withPairOf } from "./with-sites.ts";

/** Runs `story` with two sites that name each other, long after their start. */
function withRunningPair(size: number, story) {
  return withPairOf(size, 70_000, async (parts) => {
    const { world } = parts;
    const force = (site, purpose) =>
      world.ask(site, { type: "force", epoch: site.record.epoch, purpose }, 60_000);
    await story({ ...parts, force });
  });
}

test.each([1, 3])("a primary of %d members fences itself when the partition of a failover heals", (size) =>
  withRunningPair(size, async ({ world, a, b, cut, force }) => {
    cut("drop");
    expect(await force(b, undefined)).toMatchObject({ role: "primary", isFailover: true });
    await a.client().put("k", "old");
    await world.sleep(120_000);
    world.net.healAll();
    await world.until("it is fenced", () => a.record.role === "fenced", 20_000);
    expect((await a.client().put("k", "late").catch(expected)).code).toBe("ErrFenced");
    await world.until("the new primary is healthy", () => b.record.trouble === undefined);
    await b.client().put("k", "new");
  }),
);

test("a fenced primary overrules its running successor only by a stated failover, and only that one is fenced then", () =>
  withRunningPair(3, async ({ world, a, b, cut, force }) => {
    cut("drop");
    await force(b, undefined);
    world.net.healAll();
    await world.until("it is fenced", () => a.record.role === "fenced");
    await world.sleep(5000);
    expect((await force(a, undefined)).message).toMatch(/still runs.*"failover".*"drill"/);
    expect(a.record.role).toBe("fenced");
    await force(a, "failover");
    await world.sleep(20_000);
    expect([a.record.role, b.record.role]).toEqual(["primary", "fenced"]);
  }));

test("a planned promotion with the flag of a forced one is refused", () =>
  withRunningPair(1, async ({ world, b, cut }) => {
    cut("drop");
    const refusal = await world.ask(b, { type: "promote", epoch: b.record.epoch, isForced: true });
    expect([refusal.code, b.record.role]).toEqual(["NoKeyValue", "following"]);
  }));

test("a drill stops no primary, even one that restarts before it has seen the drill", () =>
  withRunningPair(3, async ({ world, a, b, cut, force }) => {
    cut("drop");
    expect(await force(b, "drill")).not.toContainAnyKeys(["other", "isFailover"]);
    a.crash();
    world.net.healAll();
    a.start();
    await world.until("it knows", () => a.record?.trouble?.kind === "two primaries");
    await world.sleep(70_000);
    await a.client().put("k", "v");
  }));

test("a drill is refused while a switchover may have fenced the source", () =>
  withRunningPair(1, async ({ world, b, cut, force }) => {
    world.lineage.changed = (_, step) => step === "fence" && cut("drop");
    await world.promote(b);
    expect((await force(b, "drill")).message).toContain("--abort");
    expect(b.record.role).toBe("following");
  }));

test("the report of a drill whose cluster is gone does not keep the primary from yielding to its next standby", () =>
  withRunningPair(1, async ({ world, a, b, caughtUp, cut, force }) => {
    cut("drop");
    await force(b, "drill");
    world.net.healAll();
    await world.until("it knows", () => a.record.trouble?.kind === "two primaries");
    // The primary must not see the new standby follow, because that ends the report.
    const { source } = a.leader.member.standby;
    const silence = spyOn(source, "describe").mockRejectedValue(new SourceError("unreachable", "Silent"));
    b.wipe();
    b.start();
    await caughtUp();
    cut("drop");
    await force(b, "failover");
    expect(a.record.trouble.kind).toBe("two primaries");
    silence.mockRestore();
    world.net.healAll();
    await world.until("it is fenced", () => a.record.role === "fenced", 20_000);
  }));

test("a primary whose login its standby refuses has an error until the login works, and stays ready", () =>
  withRunningPair(1, async ({ world, a, client, caughtUp }) => {
    await client.users.add(login.user, login.password);
    await client.users.grant(login.user, "admin");
    await client.auth.enable();
    const { settings } = a;
    const restartWith = async (user) => {
      a.settings = { ...settings, standby: { ...settings.standby, user } };
      a.crash();
      a.start();
      await world.sleep(8000);
      await caughtUp();
      const conditions = judge({ knowsLeader: true, standby: a.record });
      expect(checksOf("primary", conditions, "primary").filter(({ isOk }) => !isOk)).toEqual([]);
      return conditions;
    };
    expect(await restartWith(undefined)).toEqual([
      {
        code: "StandbyHalted",
        severity: "error",
        message: expect.stringMatching(/does not fence itself.*refuses the login/),
        remedy: expect.not.stringContaining("aside"),
      },
    ]);
    expect(await restartWith(login.user)).toEqual([]);
  }));

// Goal: the old primary of a switchover can follow, whatever the new primary does to its history meanwhile.
import { expect, spyOn, test } from "bun:test";
import { KvraftSource } from "../../../../src/standby/kvraft-source.ts";
import { SourceError } from "../../../../src/standby/source.ts";
import { expected } from "./sites.ts";
import { statusOf, withPairOf } from "./with-sites.ts";

/** Runs `story` after a switchover to `b` and two writes there. The old primary `a` hears of it only after `heal`. */
function afterSwitchover(size: number, story) {
  return withPairOf(size, 1000, async ({ world, a, b }) => {
    const { describe } = KvraftSource.prototype;
    using _ = spyOn(KvraftSource.prototype, "describe").mockImplementation(async function () {
      const found = await describe.call(this);
      if (found.promotedBy === undefined || isHealed) return found;
      throw new SourceError("unreachable", "Silent");
    });
    let isHealed = false;
    await world.promote(b);
    const client = b.client({ timeoutMs: 20_000 });
    await client.put("k", "first");
    await client.put("k", "second");
    const heal = async () => {
      isHealed = true;
      await world.until("it follows", () => a.record.role === "following");
      await world.sleep(3000);
      expect(a.record.trouble).toBeUndefined();
      expect(await a.client().get("k")).toBe("second");
    };
    await story({ world, a, b, client, heal });
  });
}

test.each([1, 3])(
  "a compaction right after a switchover does not halt the old primary of %d members",
  (size) =>
    afterSwitchover(size, async ({ client, heal }) => {
      await client.compact();
      await heal();
    }),
);

test.each([1, 3])(
  "a purge waits for the old primary of %d members, also for minutes and after a restart",
  (size) =>
    afterSwitchover(size, async ({ world, a, b, client, heal }) => {
      await world.sleep(40_000);
      b.crash();
      b.start();
      const waits = new Set();
      const purging = client.purge({ onStandbyWait: (addresses) => waits.add(`${addresses}`) });
      await world.sleep(120_000);
      expect([...waits]).toEqual([b.settings.standby.of]);
      await heal();
      await purging;
      expect(a.record.trouble).toBeUndefined();
    }),
);

test("a purge waits no more for an old primary that was detached", () =>
  afterSwitchover(1, async ({ world, b, client }) => {
    expect((await client.purge({ timeoutMs: 2000 }).catch(expected)).message).toContain("--skip-standbys");
    await world.ask(b, { type: "detach", isForced: false });
    await client.purge({ timeoutMs: 20_000 });
    expect(statusOf(b).standbys).toBeUndefined();
  }));

test("a purge that skips the old primary finishes", () =>
  afterSwitchover(1, ({ client }) => client.purge({ skipStandbys: true, timeoutMs: 60_000 })));

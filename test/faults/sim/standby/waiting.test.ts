// Goal: a standby that waits for a person costs its source next to nothing, and goes on when the cause is gone.
import { expect, spyOn, test } from "bun:test";
import { defaultLimits } from "../../../../src/config/defaults.ts";
import { toUtf8 } from "../../../../src/lib/bytes.ts";
import { alarmAction, corruptAlarm } from "../../../../src/standby/etcd/alarm-list.ts";
import { KvraftSource } from "../../../../src/standby/kvraft-source.ts";
import { EtcdModel } from "./forwarding/etcd-model.ts";
import { addStandby } from "./forwarding/forwarding-world.ts";
import { Sites } from "./sites.ts";
import { withSites } from "./with-sites.ts";

const limits = { ...defaultLimits, valueBytes: 1000 };
const large = { key: toUtf8("large"), value: new Uint8Array(2000), lease: 0n };
const alarm = { memberID: 9n, alarm: corruptAlarm };

/** Each cause has a way to bring it about at etcd, and one to end it. */
const causes = {
  "a role named admin": [
    (etcd) =>
      etcd.changeUsers((accounts) => {
        accounts.isEnabled = true;
        accounts.users.set("root", ["root"]);
        accounts.roles.add("admin");
      }),
    (etcd) => etcd.changeUsers(({ roles }) => roles.delete("admin")),
  ],
  "a large value": [
    (etcd) => etcd.apply("Put", large),
    (etcd, standby) => {
      if (standby.record === undefined) return etcd.apply("DeleteRange", large);
      standby.crash();
      standby.settings = { ...standby.settings, limits: defaultLimits };
      standby.start();
    },
  ],
  "the alarm CORRUPT": [
    (etcd) => etcd.alarms.change(alarmAction.activate, alarm.memberID, alarm.alarm),
    (etcd) => etcd.Alarm({ action: alarmAction.deactivate, ...alarm }),
  ],
};

const cases = ["seed", "standby"].flatMap((who) => Object.keys(causes).map((cause) => [who, cause]));

test.each(cases)("a %s of etcd that waits because of %s makes few calls", async (who, cause) => {
  const world = new Sites(1);
  const etcd = new EtcdModel(world);
  const standby = addStandby(world, etcd, 1, false);
  standby.settings = { ...standby.settings, limits };
  const [begin, end] = causes[cause];
  const follows = () => standby.leader?.member.standby.lagMs < 1000 && standby.record.trouble === undefined;
  await world.run(async () => {
    etcd.start();
    for (let ID = 1n; ID <= 300n; ID++) etcd.apply("LeaseGrant", { ID, TTL: 36_000n });
    if (who === "seed") begin(etcd);
    standby.start();
    if (who === "standby") {
      await world.until("it follows", follows);
      begin(etcd);
    }
    await world.sleep(10_000);
    using calls = spyOn(etcd, "apply");
    await world.sleep(20_000);
    expect(follows()).toBe(false);
    expect(calls.mock.calls.filter(([method]) => method === "Snapshot")).toEqual([]);
    expect(calls.mock.calls.length).toBeLessThan(10 * 20);
    end(etcd, standby);
    await world.until("it follows", follows, 15_000);
  });
});

test("a seed of kvraft fetches no second snapshot until the value that it cannot hold is gone", () =>
  withSites([1, 1], async ({ world, b, client, caughtUp }) => {
    using snapshots = spyOn(KvraftSource.prototype, "snapshot");
    await client.put("large", large.value);
    b.settings = { ...b.settings, limits };
    b.start();
    await world.sleep(20_000);
    await client.put("large", new Uint8Array(1500));
    await world.sleep(20_000);
    expect(snapshots).toHaveBeenCalledTimes(1);
    await client.put("large", "small");
    await caughtUp();
  }));

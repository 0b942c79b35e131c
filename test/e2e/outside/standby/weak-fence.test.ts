// Goal: an etcd that was replaced takes no write unnoticed, and no lock gets a second holder.
import { afterAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { until } from "../../../support/wait.ts";
import { failureOf } from "../../etcd/clients.ts";
import { olderReleases } from "../etcd-snapshots.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, quick, recordAt } from "./standbys.ts";

afterAll(cleanUp);

const dataLoss = 15;
const [deactivate, noSpace] = [2, 1];
const alarmsOf = async (client) => (await client.call("Alarm", {})).alarms;
const isFenced = (client) =>
  client.call("DeleteRange", { key: "absent" }).then(
    () => false,
    ({ code }) => code === dataLoss,
  );

describe.each(["debian", ...olderReleases.filter((version) => version.startsWith("3.5."))])(
  "etcd %s",
  (version) => {
    test("a put that does not fit leaves the fence standing, also after a restart of etcd", async () => {
      await using etcd = await RealEtcd.start({
        version,
        flags: [...quick, "--quota-backend-bytes=1000000"],
      });
      await using standby = await EtcdStandby.of(etcd);
      expect(await standby.standby("promote --yes")).toContain("NOSPACE");
      for (const restarts of [false, true]) {
        // Nobody renews the fence, so it must stand by itself.
        await standby.servers[0].kill9();
        if (restarts) {
          await etcd.kill(0, "SIGTERM");
          etcd.restart(0);
          await etcd.awaitHealthy();
        }
        const client = etcd.client();
        await failureOf(client.call("Put", { key: "large", value: "v".repeat(1_200_000) }));
        await until("etcd has raised its own alarm", async () => (await alarmsOf(client)).length === 3);
        expect(await isFenced(client)).toBe(true);
      }
    });

    test("a fence that has fallen is raised again, and a write that came between makes the primary unhealthy", async () => {
      await using etcd = await RealEtcd.start({ version, flags: quick });
      const client = etcd.client();
      await using standby = await EtcdStandby.of(etcd);
      await standby.standby("promote --yes");
      const disarmNoSpace = async () => {
        const { memberID } = (await alarmsOf(client)).find(({ alarm }) => alarm === noSpace);
        await client.call("Alarm", { action: deactivate, memberID, alarm: noSpace });
      };
      const awaitFence = () =>
        until("the fence stands", async () => (await alarmsOf(client)).length === 2 && isFenced(client));
      await disarmNoSpace();
      await awaitFence();
      await standby.awaitStatus("a warning", ([{ warnings }]) => `${warnings}`.includes("has fallen"));

      await standby.servers[0].kill9();
      await disarmNoSpace();
      await client.call("Put", { key: "forgotten" });
      standby.servers[0].start();
      await awaitFence();
      await until("it is reported", async () =>
        (await standby.cli(["health"])).stdout.includes(
          "has writes after revision 1 that this cluster lacks",
        ),
      );
      await etcd.kill(0);
      expect(await standby.cli(["health"])).toMatchObject({ code: 1 });
      await standby.standby("detach");
      expect(await standby.cli(["health"])).toMatchObject({ code: 0 });
    });

    test("a fence that an operator has disarmed is reported, and stays disarmed", async () => {
      await using etcd = await RealEtcd.start({ version, flags: quick });
      await using standby = await EtcdStandby.of(etcd);
      await standby.standby("promote --yes");
      await standby.servers[0].kill9();
      await etcd.ctl("alarm disarm");
      standby.servers[0].start();
      expect(await standby.awaitTrouble("two primaries")).toContain("is not fenced");
      expect(await alarmsOf(etcd.client())).toEqual([]);
    });
  },
);

test("the promotion warns if the fence opens etcd to its users", async () => {
  await using etcd = await RealEtcd.start({ version: "debian", flags: quick });
  for (const words of ["user add root:secret", "user grant-role root root", "auth enable"])
    await etcd.ctl(words);
  const passwordFile = join(temporaryDirectory(), "password");
  writeFileSync(passwordFile, "secret");
  await using standby = new EtcdStandby(etcd, { standby: { user: "root", passwordFile } });
  standby.servers[0].start();
  const client = standby.client({ user: "root", password: "secret", timeoutMs: 60_000 });
  expect((await client.standby.plan()).warnings).toContainEqual(
    expect.stringMatching(/etcd 3\.4\.\d+ checks no permission/),
  );
});

/** Resolves with the id of a new lease that has the key `key`. */
async function leaseWith(client, key, TTL) {
  const { ID } = await client.call("LeaseGrant", { TTL });
  await client.call("Put", { key, lease: ID });
  return ID;
}

test.each(["debian", undefined])(
  "a lease lasts here while etcd (%s) renews it, and no longer",
  async (version) => {
    await using etcd = await RealEtcd.start({ version, flags: quick });
    await using standby = await EtcdStandby.of(etcd);
    const [old, primary] = [etcd.client(), standby.grpc()];
    const ID = await leaseWith(old, "held", 10);
    let holder = old;
    const renewals = setInterval(() => holder?.call("LeaseKeepAlive", { ID }).catch(() => {}), 500);
    using _ = { [Symbol.dispose]: () => clearInterval(renewals) };
    await standby.standby("promote --yes");
    await primary.call("LeaseKeepAlive", { ID });
    expect(await standby.cli(["standby", "detach"])).toMatchObject({ code: 4 });
    await leaseWith(primary, "longer", 14);
    await until("a longer lease has expired", async () => !(await recordAt(primary, "longer")));
    expect(await recordAt(primary, "held")).toBeDefined();
    holder = undefined;
    await until("the lease has expired", async () => !(await recordAt(primary, "held")));
    expect((await old.call("LeaseTimeToLive", { ID })).TTL).toBeLessThan(0n);
  },
);

test("after --force, the lock of a dead holder ends without a detach", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using standby = await EtcdStandby.of(etcd);
  const [old, primary] = [etcd.client(), standby.grpc()];
  const ID = await leaseWith(old, "held", 3600);
  await until(
    "the lease has arrived",
    async () => (await primary.call("LeaseTimeToLive", { ID })).grantedTTL === 3600n,
  );
  await etcd.kill(0);
  await standby.standby("promote --force --yes");
  const admin = standby.client();
  await until("its time runs", async () => (await primary.call("LeaseTimeToLive", { ID })).TTL < 3598n);
  expect(await admin.standby.detach()).toEqual({ leases: 0, detached: true });
});

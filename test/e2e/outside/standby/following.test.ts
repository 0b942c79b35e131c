import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { kvraft } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { isThorough } from "../../../support/repetitions.ts";
import { until } from "../../../support/wait.ts";
import { failureOf, prefix, textOf } from "../../etcd/clients.ts";
import { newPath, olderReleases } from "../etcd-snapshots.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, patient, postTo, quick, recordAt } from "./standbys.ts";

// Goal: a standby of a real etcd is a true copy that can be used, and says why when it is not.

afterAll(cleanUp);

for (const version of [undefined, "debian", ...olderReleases])
  test(`a standby follows etcd ${version ?? "3.7"} with its users, and takes over`, async () => {
    await using etcd = await RealEtcd.start({ version, flags: quick });
    const root = etcd.client();
    await root.enableUsers("mia");
    await root.call("LeaseGrant", { ID: 7, TTL: 600 });
    await root.call("Put", { key: "app/seeded", value: "1", lease: 7 });
    const passwordFile = newPath("password");
    writeFileSync(passwordFile, "pw-root\n");
    await using standby = new EtcdStandby(etcd, { standby: { user: "root", passwordFile } });
    standby.restart(0);
    const mia = standby.grpc();
    await mia.logIn("mia");
    await root.call("Put", { key: "app/followed", value: "2" });
    await root.call("Put", { key: "secret", value: "3" });
    expect((await mia.call("Range", prefix("app"))).kvs).toEqual(
      (await root.call("Range", prefix("app"))).kvs,
    );
    expect(await failureOf(recordAt(mia, "secret"))).toBe("etcdserver: permission denied");
    expect(await failureOf(recordAt(standby.grpc(), "secret"))).toBe("etcdserver: user name is empty");
    await expect(mia.call("Put", { key: "app/x" })).rejects.toMatchObject({
      code: 9,
      message: expect.stringContaining("write to its source"),
    });

    await root.call("UserAdd", { name: "ada", password: "pw-ada" });
    await root.call("UserGrantRole", { user: "ada", role: "app" });
    const env = { KVRAFT_USER: "root", KVRAFT_PASSWORD: "pw-root" };
    expect(await standby.cli(["standby", "promote", "--yes"], { env })).toMatchObject({ code: 0 });
    expect(await failureOf(root.call("Put", { key: "late" }))).toBe("etcdserver: corrupt cluster");
    await mia.call("Put", { key: "app/x" });
    const ada = standby.grpc();
    await ada.logIn("ada");
    expect(await ada.call("LeaseTimeToLive", { ID: 7, keys: true })).toMatchObject({ grantedTTL: 600n });
  });

test("the copy serves du, top and backups, refuses writes, and stays ready while etcd is away", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await etcd.client().call("Put", { key: "app/a", value: "1" });
  const to = newPath("backups");
  await using standby = await EtcdStandby.of(etcd, { backup: { to, every: "1h", continuous: "1s" } });
  const client = standby.grpc();
  await etcd.client().call("Put", { key: "app/b", value: "2" });
  for (const [method, request] of [
    ["Put", { key: "k" }],
    ["LeaseGrant", { TTL: 5 }],
    ["LeaseKeepAlive", { ID: 1 }],
    ["Compact", { revision: 2 }],
    ["Lock", { name: "l" }],
    ["UserAdd", { name: "u" }],
  ])
    await expect(client.call(method, request), method).rejects.toMatchObject({
      code: 9,
      message: expect.stringContaining(`write to its source ${etcd.urls}`),
    });
  expect((await standby.cli(["du"])).stdout).toContain("app/");
  expect(await standby.cli(["top", "--once"])).toMatchObject({ code: 0 });
  const isSaved = async () =>
    /revision\D+3\b/.test((await kvraft(["snapshot", "inspect", to, "--to", "3"])).stdout);
  await until("the backup has the key", isSaved);

  await etcd.kill(0);
  expect(await standby.awaitTrouble("unreachable")).toContain("nothing listens there");
  await standby.kill9(0);
  standby.restart(0);
  expect(textOf((await recordAt(client, "app/b", { serializable: true })).value)).toBe("2");
  expect((await client.call("MemberList", { linearizable: true })).members).toHaveLength(1);
  for (const method of ["Status", "Alarm", "Defragment"]) await client.call(method);
  expect(await failureOf(client.logIn("root"))).toBe("etcdserver: authentication is not enabled");
  await until("it is ready", async () => (await fetch(`${standby.etcdUrls[0]}/readyz`)).ok);
  const watch = await client.watch(prefix("app"));
  client.headers = { "grpc-timeout": "500m" };
  await expect(recordAt(client, "app/b")).rejects.toMatchObject({ code: 14 });
  etcd.restart(0);
  await etcd.client().call("Put", { key: "app/c" });
  await watch.until("the watch goes on", () => watch.events().length === 1);
  await standby.awaitTrouble(undefined);
});

test("a key beyond the limits halts the standby, until the limit is raised", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  await using standby = await EtcdStandby.of(etcd);
  const key = `long/${"k".repeat(70_000)}`;
  await etcd.client().call("Put", { key, value: "v" });
  expect(await standby.awaitTrouble("halted")).toMatch(/long\/kkk.*limits\.keyBytes/);
  await expect(recordAt(standby.grpc(), "a")).rejects.toMatchObject({ code: 9 });
  await standby.stop(0);
  const settings = { standby: { of: `${etcd.urls}` } };
  standby.configure(0, undefined, { etcd: {}, limits: { keyBytes: "128KiB" }, settings });
  standby.restart(0);
  await standby.awaitTrouble(undefined);
  await standby.standby("verify");
});

test("a standby of a restored etcd halts, keeps its data, and forwards nothing", async () => {
  await using etcd = await RealEtcd.start({ flags: quick });
  const snapshot = newPath();
  await etcd.ctl(`snapshot save ${snapshot}`);
  await using standby = await EtcdStandby.of(etcd, { standby: { forward: true } });
  await standby.grpc().call("Put", { key: "kept", value: "1" });
  await etcd.restore(snapshot);
  expect(await standby.awaitTrouble("diverged")).toContain("etcd was restored");
  const refusal = await postTo(standby.etcdUrls[0], "kv/put", { key: btoa("k") });
  expect(refusal.message).toContain("The standby has halted");
  expect(await recordAt(etcd.client(), "k")).toBeUndefined();
  expect((await standby.cli(["get", "kept", "--stale"])).stdout).toContain("1");
  await standby.standby("promote --force --yes");
  await standby.grpc().call("Put", { key: "k" });
  expect(await etcd.ctl("alarm list")).toBe("");
});

test.if(isThorough)(
  "a deletion of a million keys arrives as one revision, and 20,000 leases at the promotion",
  async () => {
    await using etcd = await RealEtcd.start({ flags: ["--unsafe-no-fsync", "--max-txn-ops=10000"] });
    const source = etcd.client();
    for (let group = 0; group < 200; group++)
      await source.call("Txn", {
        success: Array.from({ length: 5000 }, (_, at) => ({ requestPut: { key: `k/${group}/${at}` } })),
      });
    for (let group = 0; group < 100; group++)
      await Promise.all(Array.from({ length: 200 }, () => source.call("LeaseGrant", { TTL: 3600 })));
    const step = (text) => console.log(`${(performance.now() / 1000).toFixed(1)} s: ${text}`);
    step("etcd is filled");
    await using standby = await EtcdStandby.of(etcd, { nodes: 3, timings: patient }, 400_000);
    step("seeded");
    step(await standby.standby("verify"));
    const [client, counts] = [standby.grpc(), new Set()];
    // etcd may need longer than it lets a caller wait.
    void source.call("DeleteRange", prefix("k")).catch(() => {});
    const count = async () =>
      (await client.call("Range", { ...prefix("k"), countOnly: true, serializable: true })).count;
    await until(
      "the keys are gone",
      async () => counts.add(await count().catch(() => 1_000_000n)).has(0n),
      300_000,
    );
    expect(counts).toEqual(new Set([1_000_000n, 0n]));
    step(`deleted, in term ${await standby.term()}`);
    await standby.awaitTrouble(undefined);
    await standby.standby("promote --yes");
    step("promoted");
    expect((await client.call("LeaseLeases")).leases).toHaveLength(20_000);
  },
  900_000,
);

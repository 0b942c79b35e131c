import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { isThorough } from "../../../support/repetitions.ts";
import { until } from "../../../support/wait.ts";
import { failureOf } from "../../etcd/clients.ts";
import { release35 } from "../etcd-snapshots.ts";
import { RealEtcd } from "./real-etcd.ts";
import { EtcdStandby, quick, recordAt } from "./standbys.ts";

// Goal: a standby works with each version of etcd that it supports, and harms none, also while etcd changes its version.

afterAll(cleanUp);

/** As `RealEtcd` names them. */
const releases = { "3.4": "debian", "3.5.0": "3.5.0", "3.5": release35, "3.6": "3.6.18", "3.7": undefined };
const names = isThorough ? Object.keys(releases) : ["3.4", "3.5", "3.7"];
const slowMoves = [
  ["3.4", "3.5.0"],
  ["3.5.0", "3.5"],
  ["3.5", "3.6"],
  ["3.6", "3.7"],
  ["3.6", "3.5"],
];
const moves = [["3.4", "3.5"], ...(isThorough ? slowMoves : [])];
const minorOf = (name) => name.slice(0, 3);

test.each(names)("a standby follows etcd %s, forwards to it if it can, and fences it", async (name) => {
  await using etcd = await RealEtcd.start({ version: releases[name], flags: quick });
  const source = etcd.client();
  await source.call("LeaseGrant", { ID: 7, TTL: 600 });
  await source.call("Put", { key: "seeded", lease: 7 });
  await using standby = await EtcdStandby.of(etcd, { standby: { forward: name !== "3.4" } });
  const client = standby.grpc();
  await source.call("Put", { key: "followed" });
  expect(await recordAt(client, "followed")).toEqual(await recordAt(source, "followed"));
  if (name !== "3.4") {
    await client.call("Put", { key: "forwarded", lease: 7 });
    expect(await recordAt(source, "forwarded")).toMatchObject({ lease: 7n });
  }
  await standby.standby("verify");

  await source.call("UserAdd", { name: "late", password: "pw" });
  await standby.standby("promote --yes");
  expect(await failureOf(source.call("Put", { key: "refused" }))).toBe("etcdserver: corrupt cluster");
  await client.call("Put", { key: "own", lease: 7 });
  expect(await recordAt(source, "own")).toBeUndefined();
  expect((await client.call("UserList")).users).toEqual(["late"]);
  expect(etcd.crashes).toEqual([]);
});

test.each(moves)(
  "a standby follows three members from etcd %s to %s, and no member crashes",
  async (from, to) => {
    await using etcd = await RealEtcd.start({ size: 3, version: releases[from] });
    const awaitCluster = (name) =>
      until(`the cluster has the version ${name}`, async () => {
        const pages = await Promise.all(etcd.urls.map(async (url) => (await fetch(`${url}/version`)).json()));
        return pages.every(({ etcdcluster, storage = etcdcluster }) =>
          [etcdcluster, storage].every((version) => minorOf(version) === minorOf(name)),
        );
      });
    await awaitCluster(from);
    // With a user, the standby has a reason to send AuthStatus.
    await etcd.client().call("UserAdd", { name: "mia", password: "pw" });
    await using standby = await EtcdStandby.of(etcd);
    let count = 0;
    const isWritten = async (index) => {
      expect(etcd.crashes).toEqual([]);
      return etcd
        .client(index)
        .call("Put", { key: `k${count}` })
        .catch(() => false);
    };
    const isFollowed = async () => {
      expect(etcd.crashes).toEqual([]);
      return recordAt(standby.grpc(), `k${count}`).catch(() => false);
    };
    const check = async () => {
      for (const index of etcd.urls.keys()) {
        count++;
        await until("etcd takes a write", () => isWritten(index));
        await until("the standby has it", isFollowed);
      }
      await standby.standby("verify");
    };
    const restartAndCheck = async () => {
      await check();
      await standby.stop(0);
      standby.restart(0);
      await standby.awaitLeader();
      await check();
    };
    if (minorOf(to) < minorOf(from)) {
      await etcd.client().call("Downgrade", { action: 1, version: to });
      await awaitCluster(to);
      await restartAndCheck();
    }
    // A standby that starts calls the first member.
    for (const index of etcd.urls.keys()) {
      await etcd.replace(index, releases[to]);
      await restartAndCheck();
    }
    await awaitCluster(to);
    await etcd.client().call("UserChangePassword", { name: "mia", password: "another" });
    await restartAndCheck();
    await standby.standby("promote --yes");
    expect(etcd.crashes).toEqual([]);
  },
);

// Goal: etcd serves what kvraft had. Method: etcdutl checks and restores our snapshots, and etcdctl reads both stores.

import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "../etcd/as-etcd.ts";
import { GrpcClient, textOf } from "../etcd/clients.ts";
import {
  contentOf,
  etcdctl,
  etcdRelease,
  etcdutlRestore,
  newPath,
  olderReleases,
  restoredEtcd,
} from "./etcd-snapshots.ts";
import { goProgram, outputOf, startEtcd } from "./programs.ts";

beforeAll(async () => {
  await goProgram("etcdctl");
  for (const version of [undefined, ...olderReleases]) await etcdRelease(version);
}, 1_800_000);
afterAll(cleanUp);

const options = { nodes: 1, etcd: { snapshotFormat: "etcd" } };

async function exported(cluster, ...flags) {
  const path = newPath();
  return { path, ...(await cluster.cli(["snapshot", "save", path, "--format", "etcd", ...flags])) };
}

for (const version of [undefined, ...olderReleases]) {
  const name = `etcd ${version ?? "3.7"}`;

  test(`${name} serves the same keys, revisions, versions and leases, and can delete them all`, async () => {
    await using cluster = await Cluster.start(options);
    const [client, [url]] = [cluster.client(), cluster.etcdUrls];
    for (let batch = 0; batch < 30; batch++)
      await client.batch(
        Array.from({ length: 200 }, (_, at) => ({
          type: "put",
          key: `k${((batch * 200 + at) * 7919) % 5000}`,
          value: "v".repeat(at % 50 === 1 ? 9000 : at),
        })),
      );
    await client.put(Uint8Array.of(0, 255), "x".repeat(1_000_000));
    for (const [ID, key] of [
      ["7", "YQ=="],
      ["-7", "Yg=="],
    ]) {
      await fetch(`${url}/v3/lease/grant`, { method: "POST", body: JSON.stringify({ ID, TTL: 600 }) });
      await fetch(`${url}/v3/kv/put`, { method: "POST", body: JSON.stringify({ key, lease: ID }) });
    }
    await client.delete("k1");
    const content = await contentOf(url);
    const { path, ...outcome } = await exported(cluster);
    expect(outcome).toMatchObject({ code: 0, stderr: "" });
    expect([readdirSync(dirname(path)), statSync(path).mode & 0o777]).toEqual([["etcd.db"], 0o600]);
    const status = await outputOf([
      (await etcdRelease(version)).etcdutl,
      "snapshot",
      "status",
      path,
      "-w",
      "json",
    ]);
    expect(JSON.parse(status).revision).toBe(content.revision);

    await using etcd = await restoredEtcd(path, [], version);
    expect(content.kvs).toHaveLength(5002);
    expect(await contentOf(etcd.url)).toEqual(content);
    expect(await etcdctl(etcd.url, "lease list")).toContain("found 2 leases");
    expect(await etcdctl(etcd.url, "lease timetolive 7 --keys")).toMatch(/TTL\(600s\).*\[a\]/);
    await expect(etcdctl(etcd.url, `get a --rev=${content.revision - 1}`)).rejects.toThrow("compacted");
    await etcdctl(etcd.url, "del --prefix k");
    await etcdctl(etcd.url, `compact --physical ${content.revision + 1}`);
    await etcdctl(etcd.url, "defrag");
    expect((await contentOf(etcd.url)).kvs).toHaveLength(3);
  }, 120_000);

  test(`${name} gets back users, passwords and roles, and no password opens an account whose hash it cannot read`, async () => {
    await using first = await startEtcd();
    for (const words of [
      "put shop/a 1",
      "user add root:secret",
      "user add ann:word",
      "role add root",
      "role add buyer",
      "role grant-permission buyer read --prefix shop/",
      "user grant-role root root",
      "user grant-role root buyer",
      "user grant-role ann buyer",
      "auth enable",
    ])
      await etcdctl(first.url, words);
    const [there, back, root] = [newPath(), newPath(), "--user=root:secret"];
    await etcdctl(first.url, `${root} snapshot save ${there}`);
    await using cluster = new Cluster(options);
    await kvraft(["snapshot", "restore", there, cluster.servers[0].configPath]);
    cluster.restart(0);
    await etcdctl(
      cluster.etcdUrls[0],
      `${root} --dial-timeout=30s --command-timeout=30s user add bob:hidden-word`,
    );
    await etcdctl(cluster.etcdUrls[0], `${root} snapshot save ${back}`);
    expect(cluster.logOf(0)).toMatch(/have no password.*: "bob"\n/);

    await using etcd = await restoredEtcd(back, [], version);
    expect(await etcdctl(etcd.url, "--user=ann:word get shop/a")).toBe("shop/a\n1\n");
    await expect(etcdctl(etcd.url, "--user=ann:word put shop/a 2")).rejects.toThrow("permission denied");
    const logsIn = async (password) =>
      (
        await fetch(`${etcd.url}/v3/auth/authenticate`, {
          method: "POST",
          body: JSON.stringify({ name: "bob", password }),
        })
      ).ok;
    expect([await logsIn(""), await logsIn("hidden-word")]).toEqual([false, false]);
    await etcdctl(etcd.url, `${root} user passwd bob --interactive=false`, { stdin: "new\n" });
    expect(await logsIn("new")).toBe(true);
  }, 120_000);
}

test("the revision does not fall when the last changes were compacted deletions, also with --bump-revision", async () => {
  await using control = await startEtcd();
  await using cluster = await Cluster.start(options);
  for (const url of [control.url, cluster.etcdUrls[0]]) {
    const path = newPath();
    for (const words of ["put a 1", "put b 1", "del b", "compact --physical 4", `snapshot save ${path}`])
      await etcdctl(url, words);
    await using same = await restoredEtcd(path);
    await using bumped = await restoredEtcd(path, ["--bump-revision=1", "--mark-compacted"]);
    const { kvs } = await contentOf(url);
    expect([await contentOf(same.url), await contentOf(bumped.url)]).toEqual([
      { revision: 4, kvs },
      { revision: 5, kvs },
    ]);
  }
}, 120_000);

test("from a backup and from a stopped server, a time to live becomes a lease, and an overdue key is left out", async () => {
  await using cluster = await Cluster.start(options);
  const [backup, converted] = [newPath(), newPath()];
  await using empty = await restoredEtcd((await exported(cluster)).path);
  expect(await contentOf(empty.url)).toEqual({ revision: 1, kvs: [] });
  await cluster.cli(["put", "--ttl", "1h", "long", "v"]);
  await cluster.cli(["put", "--ttl", "2s", "short", "v"]);
  const dueMs = Date.now() + 2500;
  await cluster.cli(["snapshot", "save", backup]);
  await cluster.stop(0);
  await until("the key is overdue", () => Date.now() > dueMs);
  const convert = (from, to) => kvraft(["snapshot", "convert", from, to, "--format", "etcd"]);
  expect((await convert(backup, converted)).stdout).toStartWith("saved 1 key ");
  expect(await convert(backup, converted)).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("exists"),
  });
  expect(await convert(converted, newPath())).toMatchObject({
    code: 2,
    stderr: expect.stringContaining("already"),
  });
  for (const path of [converted, (await exported(cluster, "--data-dir", cluster.dataDir(0))).path]) {
    await using etcd = await restoredEtcd(path);
    const { kvs } = await contentOf(etcd.url);
    expect(kvs).toHaveLength(1);
    expect(await watched(etcd.url, 4)).toEqual(["-short"]);
    const lease = BigInt(kvs[0].lease).toString(16);
    expect(await etcdctl(etcd.url, `lease timetolive ${lease} --keys`)).toMatch(/TTL\(35\d\ds\).*\[long\]/);
  }
}, 120_000);

test("losing the empty key or all administrators needs --force, and an ordinary role root gains no rights", async () => {
  await using cluster = await Cluster.start(options);
  const [url] = cluster.etcdUrls;
  await cluster.client().put("", "v");
  const refused = await exported(cluster);
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringMatching(/empty key.*--force/) });
  expect(readdirSync(dirname(refused.path))).toEqual([]);
  await etcdctl(url, "user add root:long-secret");
  for (const words of [
    "user grant root admin",
    "role add root",
    "user add ann --no-password",
    "user grant ann root",
  ])
    expect((await cluster.cli(words.split(" "))).code).toBe(0);
  await using etcd = await restoredEtcd((await exported(cluster, "--force")).path);
  expect(await etcdctl(etcd.url, "user get ann")).toContain("Roles: root-kvraft\n");

  await cluster.cli(["auth", "enable"]);
  await expect(etcdctl(url, `--user=root:long-secret snapshot save ${newPath()}`)).rejects.toThrow(
    "no administrator",
  );
  await cluster.stop(0);
  const stopped = ["--data-dir", cluster.dataDir(0)];
  expect(await exported(cluster, ...stopped)).toMatchObject({ code: 2 });
  expect(await exported(cluster, ...stopped, "--force")).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('"root"'),
  });
}, 120_000);

/** What a watch of all keys gets first: its events, or the revision at which it is told to resume. */
async function watched(url, from) {
  using client = new GrpcClient(new URL(url).host);
  const watch = await client.watch({ key: "\0", rangeEnd: "\0", startRevision: BigInt(from) });
  const { canceled, compactRevision, events } = await watch.response(1);
  return canceled
    ? Number(compactRevision)
    : events.map(({ type, kv }) => `${type === 1 ? "-" : "+"}${textOf(kv.key)}`);
}

test("after an export, a watch from the last revision gets all its changes, or ends as compacted", async () => {
  await using cluster = await Cluster.start(options);
  const client = cluster.client({ timeoutMs: 20_000 });
  await client.put("old", "1");
  await client.batch([
    { type: "put", key: "new", value: "1" },
    { type: "delete", key: "old" },
  ]);
  const [served, backup, converted] = [newPath(), newPath(), newPath()];
  await etcdctl(cluster.etcdUrls[0], `snapshot save ${served}`);
  await cluster.cli(["snapshot", "save", backup]);
  const running = await exported(cluster);
  await cluster.kill9(0);
  const stopped = await exported(cluster, "--data-dir", cluster.dataDir(0), "--uncommitted");
  for (const path of [served, running.path, stopped.path]) {
    await using etcd = await restoredEtcd(path);
    expect([await watched(etcd.url, 2), await watched(etcd.url, 3)]).toEqual([3, ["+new", "-old"]]);
  }

  // A backup does not tell what its last revision has deleted.
  const { stdout } = await kvraft(["snapshot", "convert", backup, converted, "--format", "etcd"]);
  expect(stdout).toContain("at revision 4,");
  await using etcd = await restoredEtcd(converted);
  await etcdctl(etcd.url, "put later 1");
  expect([await watched(etcd.url, 3), await watched(etcd.url, 4)]).toEqual([4, ["+later"]]);
}, 120_000);

test("after an import, a watch from the compacted revision gets all its changes, also after one more move", async () => {
  await using first = await startEtcd();
  using client = new GrpcClient(new URL(first.url).host);
  // Their events take several rows.
  const keys = Array.from({ length: 100 }, (_, at) => `old/${100 + at}${"k".repeat(2000)}`);
  await client.call("Txn", { success: keys.map((key) => ({ requestPut: { key } })) });
  await client.call("Txn", {
    success: [{ requestPut: { key: "new" } }, { requestDeleteRange: { key: "old/", rangeEnd: "old0" } }],
  });
  const changes = await watched(first.url, 3);
  expect(changes).toHaveLength(101);
  const [there, back] = [newPath(), newPath()];
  await etcdctl(first.url, `snapshot save ${there}`);

  const [{ url, peerUrl, start }] = planMembers(["default"]);
  const flags = [`--initial-cluster=default=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`];
  await using server = start({ "data-dir": await etcdutlRestore(there, newPath("data"), flags) });
  await server.ready();
  expect([await watched(url, 2), await watched(url, 3)]).toEqual([3, changes]);
  await etcdctl(url, `snapshot save ${back}`);
  await using last = await restoredEtcd(back);
  expect(await watched(last.url, 3)).toEqual(changes);

  await etcdctl(url, "put later 1");
  expect(await watched(url, 4)).toEqual(["+later"]);
  // Nobody knows when the imported revision was written.
  const rollback = await kvraft(["-e", new URL(url).host, "rollback", "later", "--to", "1h", "--yes"]);
  expect(rollback.code).toBe(4);
}, 120_000);

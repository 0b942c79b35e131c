import { afterAll, beforeAll, expect, test } from "bun:test";
import { Range } from "etcd3";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { startWithHttp } from "../http-cluster.ts";
import { etcd3Of } from "./clients.ts";

// Goal: a client of etcd, the library, the command line and HTTP see the same keys, revisions, leases and permissions.

const cluster = new Cluster({ etcd: {} });
const client = cluster.client({ timeoutMs: 30_000 });
let urls: string[];
beforeAll(async () => {
  urls = await startWithHttp(cluster);
});
afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  await cleanUp();
});

const hexOf = (id) => BigInt(id).toString(16).padStart(16, "0");

test.each([0, 1, 2])("what etcd3 writes to member %d has the same revisions everywhere", async (index) => {
  using etcd = etcd3Of(cluster, index);
  const key = `from-etcd/${index}`;
  const created = Number((await etcd.put(key).value("one")).header.revision);
  const modified = Number((await etcd.put(key).value("two")).header.revision);
  const record = { created, modified, count: 2 };
  expect(modified).toBe(created + 1);
  expect(await client.getRecord(key)).toMatchObject(record);
  expect(await client.get(key, { revision: created })).toBe("one");
  expect(JSON.parse((await cluster.cli(["get", key, "-o", "json"])).stdout)).toEqual({
    key,
    value: "two",
    ...record,
  });
  const response = await fetch(`${urls[(index + 1) % 3]}/v1/kv/${key}`);
  expect([await response.text(), response.headers.get("ETag")]).toEqual(["two", `"${modified}"`]);
  expect((await etcd.delete().key(key)).deleted).toBe("1");
  expect(await client.get(key)).toBeUndefined();
});

test("etcd3 reads and compares what the library, the command line and HTTP write", async () => {
  using etcd = etcd3Of(cluster);
  const [key, value] = [Buffer.from([0xff, 0, 1]), Buffer.from([0, 0xfe])];
  const created = await client.put(key, value);
  expect(await etcd.get(key).buffer()).toEqual(value);
  await cluster.cli(["put", "to-etcd", "by cli"]);
  const { revision } = await (await fetch(`${urls[1]}/v1/kv/to-etcd`, { method: "PUT", body: "41" })).json();
  await client.increment("to-etcd");
  expect((await etcd.get("to-etcd").exec()).kvs).toMatchObject([
    {
      value: Buffer.from("42"),
      create_revision: `${created + 1}`,
      mod_revision: `${revision + 1}`,
      version: "3",
    },
  ]);
  expect(
    await etcd
      .get("to-etcd")
      .revision(created + 1)
      .string(),
  ).toBe("by cli");
  const swap = (modified) =>
    etcd.if("to-etcd", "Mod", "==", modified).then(etcd.put("to-etcd").value("swapped")).commit();
  expect((await swap(revision)).succeeded).toBe(false);
  expect((await swap(revision + 1)).succeeded).toBe(true);
  expect(await client.putIfRevision("to-etcd", "late", revision + 1)).toBe(false);
});

test("a lease of either side is seen, renewed and revoked by the other", async () => {
  using etcd = etcd3Of(cluster, 1);
  const { ID } = await etcd.leaseClient.leaseGrant({ TTL: 600 });
  await client.put("leased/by-library", "", { lease: hexOf(ID) });
  await etcd.put("leased/by-etcd").value("").lease(ID);
  expect(await client.leases.show(hexOf(ID))).toMatchObject({ ttlMs: 600_000, keys: { length: 2 } });
  expect((await fetch(`${urls[0]}/v1/kv/leased/by-etcd`)).headers.get("Kvraft-Lease")).toBe(hexOf(ID));
  expect(await client.leases.renew(hexOf(ID))).toBe(600_000);
  expect((await cluster.cli(["lease", "revoke", hexOf(ID)])).code).toBe(0);
  expect(await etcd.getAll().prefix("leased/").keys()).toEqual([]);

  const lease = await client.leases.grant({ ttlMs: 300_000 });
  await client.put("leased/own", "", { lease });
  const [{ lease: id }] = (await etcd.get("leased/own").exec()).kvs;
  expect(BigInt.asUintN(64, BigInt(id))).toBe(BigInt(`0x${lease}`));
  const renewals = await etcd.leaseClient.leaseKeepAlive();
  const renewed = new Promise((resolve, reject) => renewals.on("data", resolve).on("error", reject));
  renewals.write({ ID: id });
  expect(await renewed).toMatchObject({ ID: id, TTL: "300" });
  renewals.end();
  await etcd.leaseClient.leaseRevoke({ ID: id });
  expect([await client.get("leased/own"), await client.leases.show(lease)]).toEqual([undefined, undefined]);
});

test("watchers of both sides get the same changes, and the end of a key as a deletion", async () => {
  using etcd = etcd3Of(cluster, 2);
  const seen = [];
  const watcher = await etcd.watch().prefix("watched/").withPreviousKV().create();
  for (const type of ["put", "delete"])
    watcher.on(type, (kv, previous) =>
      seen.push([type, `${kv.key}`, Number(kv.mod_revision), previous?.value.toString()]),
    );
  const from = await client.put("watched/a", "1");
  await etcd.put("watched/a").value("2");
  await client.batch([
    { type: "put", key: "watched/b", value: "3" },
    { type: "delete", key: "watched/a" },
  ]);
  await client.expire("watched/b", 10);
  await until(
    "the expiry",
    () => seen.length >= 6,
    20_000,
    () => seen,
  );
  expect(seen).toEqual([
    ["put", "watched/a", from, undefined],
    ["put", "watched/a", from + 1, "1"],
    ["put", "watched/b", from + 2, undefined],
    ["delete", "watched/a", from + 2, "2"],
    ["put", "watched/b", from + 3, "3"],
    ["delete", "watched/b", from + 4, "3"],
  ]);
  const own = [];
  for await (const { revision, events } of client.watch({ prefix: "watched/", from })) {
    own.push(...events.map(({ keyText }) => [keyText, revision]));
    if (revision === from + 4) break;
  }
  expect(own).toEqual(seen.map(([, key, revision]) => [key, revision]));
  await watcher.cancel();
});

test("a watch from the compacted revision has no previous value, although a cache has it", async () => {
  using etcd = etcd3Of(cluster, await cluster.awaitLeader());
  const open = await etcd.watch().key("cached").withPreviousKV().create();
  await client.put("cached", "1");
  const compacted = await client.put("cached", "2");
  await client.put("cached", "3");
  await etcd.kv.compact({ revision: compacted });
  const seen = [];
  const late = etcd.watch().key("cached").withPreviousKV().startRevision(`${compacted}`).watcher();
  late.on("put", (_, previous) => seen.push(previous?.value.toString()));
  await until("the events", () => seen.length >= 2);
  expect(seen).toEqual([undefined, "2"]);
  await late.cancel();
  await open.cancel();
});

test("a watch on a follower misses and repeats nothing when the leader is killed", async () => {
  const leader = await cluster.awaitLeader();
  using etcd = etcd3Of(cluster, (leader + 1) % 3);
  const [seen, written] = [[], []];
  const watcher = await etcd.watch().key("steady").create();
  watcher.on("put", (kv) => seen.push(Number(kv.mod_revision)));
  for (let round = 0; round < 40; round++) {
    if (round === 20) await cluster.kill9(leader);
    written.push(await client.put("steady", `${round}`));
  }
  await until("the last event", () => seen.includes(written.at(-1)));
  expect(seen).toEqual(written);
  await watcher.cancel();
  cluster.restart(leader);
  await cluster.awaitEqual();
});

test("a compaction of either side holds for both", async () => {
  using etcd = etcd3Of(cluster);
  const first = await client.put("compacted", "1");
  for (const value of ["2", "3"]) await client.put("compacted", value);
  await etcd.kv.compact({ revision: first + 1 });
  await expect(client.get("compacted", { revision: first })).rejects.toMatchObject({ code: "ErrCompacted" });
  expect(await client.get("compacted", { revision: first + 1 })).toBe("2");
  await client.compact(first + 2);
  await expect(
    etcd
      .get("compacted")
      .revision(first + 1)
      .string(),
  ).rejects.toThrow("required revision has been compacted");
  expect(
    await etcd
      .get("compacted")
      .revision(first + 2)
      .string(),
  ).toBe("3");
});

test("users and roles of either side hold on all ports", async () => {
  using open = etcd3Of(cluster);
  const password = "a long password";
  await (await open.user("root").create(password)).addRole("root");
  await (await open.role("red").create()).grant({ permission: "Readwrite", range: Range.prefix("red/") });
  await (await open.user("rita").create(password)).addRole("red");
  await client.roles.add("blue");
  await client.roles.grant("blue", "readwrite", { prefix: "blue/" });
  await client.users.add("bert", password);
  await client.users.grant("bert", "blue");
  await open.auth.authEnable();
  await expect(open.get("red/a").string()).rejects.toThrow("user name is empty");

  for (const [user, own, other] of [
    ["rita", "red/a", "blue/a"],
    ["bert", "blue/a", "red/a"],
  ]) {
    using etcd = etcd3Of(cluster, 1, { auth: { username: user, password } });
    const library = cluster.client({ user, password });
    const headers = { Authorization: `Basic ${btoa(`${user}:${password}`)}` };
    const statusOf = async (key) => (await fetch(`${urls[2]}/v1/kv/${key}`, { headers })).status;
    await etcd.put(own).value(user);
    expect(await library.get(own)).toBe(user);
    await expect(etcd.get(other).string()).rejects.toThrow("permission denied");
    await expect(etcd.put(other).value("").exec()).rejects.toThrow("permission denied");
    await expect(library.get(other)).rejects.toMatchObject({ code: "ErrPermission" });
    expect([await statusOf(own), await statusOf(other)]).toEqual([200, 403]);
  }

  const admin = cluster.client({ user: "root", password });
  using root = etcd3Of(cluster, 0, { auth: { username: "root", password } });
  using rita = etcd3Of(cluster, 0, { auth: { username: "rita", password } });
  expect(await admin.users.show("root")).toMatchObject({ roles: ["admin"] });
  expect((await root.auth.roleGet({ role: "blue" })).perm).toEqual([
    { permType: "Readwrite", key: Buffer.from("blue/"), range_end: Buffer.from("blue0") },
  ]);
  expect(await rita.get("red/a").string()).toBe("rita");
  await admin.users.revoke("rita", "red");
  await expect(rita.get("red/a").string()).rejects.toThrow("permission denied");
});

import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { until } from "../../support/wait.ts";
import { restoreNote } from "../notes.ts";

function caller(cluster: Cluster, index: number, token?: string) {
  return async (route: string, body = {}) => {
    const headers = token === undefined ? {} : { Authorization: token };
    return (
      await fetch(`${cluster.etcdUrls[index]}/v3/${route}`, {
        method: "POST",
        headers,
        body: JSON.stringify(body),
      })
    ).json();
  };
}

test("members are listed, hash alike, take the leadership and leave", async () => {
  await using cluster = await Cluster.start({ etcd: {}, timings: steadyTimings });
  const calls = [0, 1, 2].map((index) => caller(cluster, index));
  const urls = async () =>
    (await calls[0]!("cluster/member/list")).members.flatMap((each) => each.clientURLs ?? []);
  await until("all URLs", async () => (await urls()).length === 3);
  expect((await urls()).sort()).toEqual(cluster.etcdUrls.sort());
  await calls[0]!("kv/put", { key: btoa("a") });
  await cluster.awaitEqual();
  const hashes = await Promise.all(calls.map(async (call) => (await call("maintenance/hashkv")).hash));
  expect(hashes).toEqual(Array(3).fill(hashes[0]));
  expect(hashes[0]).toBeGreaterThan(0);
  const ids = await Promise.all(
    calls.map(async (call) => (await call("maintenance/status")).header.member_id),
  );
  const leader = await cluster.awaitLeader();
  const [next, last] = [(leader + 1) % 3, (leader + 2) % 3];
  const move = { targetID: ids[next] };
  expect((await calls[last]!("maintenance/transfer-leadership", move)).message).toBe(
    "etcdserver: not leader",
  );
  expect(await calls[leader]!("maintenance/transfer-leadership", move)).toEqual({});
  expect(await cluster.awaitLeader()).toBe(next);
  expect((await calls[last]!("cluster/member/remove", { ID: "1" })).message).toBe(
    "etcdserver: member not found",
  );
  expect((await calls[last]!("cluster/member/remove", { ID: ids[leader] })).members).toHaveLength(2);
});

test.each(["3.4", "3.7"])("a snapshot of etcd %s keeps its keys, leases and users", async (version) => {
  await using cluster = new Cluster({ nodes: 1, etcd: {} });
  const path = `${cluster.directory}/etcd.db`;
  writeFileSync(path, Bun.gunzipSync(readFileSync(`${import.meta.dir}/snapshots/etcd-${version}.db.gz`)));
  expect((await kvraft(["snapshot", "inspect", path])).stdout).toContain("206 keys");
  expect(await kvraft(["snapshot", "restore", path, cluster.servers[0]!.configPath])).toMatchObject({
    stderr: restoreNote(1, ["alice", "robot", "root"]),
    code: 0,
  });
  cluster.restart(0);
  const logIn = (name: string, password = `${name}-secret`) =>
    caller(cluster, 0)("auth/authenticate", { name, password });
  const root = caller(
    cluster,
    0,
    await until("a token", async () => (await logIn("root").catch(() => ({}))).token),
  );
  const alice = caller(cluster, 0, (await logIn("alice")).token);
  expect((await logIn("alice", "wrong")).message).toBe(
    "etcdserver: authentication failed, invalid user ID or password",
  );
  const plain = { key: btoa("plain") };
  expect((await alice("kv/range", plain)).kvs).toEqual([
    { ...plain, value: btoa("two"), create_revision: "2", mod_revision: "3", version: "2" },
  ]);
  expect((await alice("kv/put", plain)).message).toBe("etcdserver: permission denied");
  const [{ lease }] = (await alice("kv/range", { key: btoa("leased/a") })).kvs;
  expect(await root("lease/timetolive", { ID: lease, keys: true })).toMatchObject({
    grantedTTL: "86400",
    keys: [btoa("leased/a")],
  });
  await root("auth/role/grant", { name: "app", perm: { permType: "WRITE", ...plain } });
  expect((await alice("kv/range", plain)).message).toBe("etcdserver: permission denied");
  expect((await root("auth/role/add", { name: "app" })).message).toBe("etcdserver: role name already exists");
});

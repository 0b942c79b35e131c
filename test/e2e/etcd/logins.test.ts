import { afterAll, expect, test } from "bun:test";
import { status } from "@grpc/grpc-js";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { failureOf, GrpcClient, prefix } from "./clients.ts";

// Goal: a login lasts while it is used, and users have the rights that etcd gives them.

afterAll(cleanUp);

const invalid = "etcdserver: invalid auth token";

test("use keeps a token valid, and an idle one opens no watch on its old stream", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: { tokenTtl: "4s" } });
  using busy = new GrpcClient(cluster.etcdAddress(0));
  using idle = new GrpcClient(cluster.etcdAddress(0));
  await busy.enableUsers("app");
  const held = await busy.call("Campaign", { name: "app/election" });
  await idle.logIn("app");
  const watch = await idle.watch({ key: "app/a" });
  const waiter = idle.open("Campaign", { name: "app/election" });
  for (let count = 0; count < 30; count++) await busy.call("Range", { key: "a" }).then(() => Bun.sleep(200));

  expect(await failureOf(idle.call("Range", { key: "app/a" }))).toBe(invalid);
  watch.stream.write({ createRequest: { key: "app/b" } });
  expect((await watch.response(1)).cancelReason).toContain(invalid);
  await busy.call("Put", { key: "app/a" });
  expect((await watch.response(2)).events).toHaveLength(1);
  await busy.call("Resign", held);
  expect((await waiter.ended).code).toBe(status.OK);

  await busy.call("AuthDisable");
  idle.headers = {};
  await idle.call("AuthEnable");
  expect(await failureOf(busy.call("Range", { key: "a" }))).toBe(invalid);
  expect(await failureOf(busy.call("AuthStatus"))).toBe(invalid);
  expect((await idle.call("AuthStatus")).enabled).toBe(true);
});

test("a Campaign whose login ends leaves no key, also on a follower", async () => {
  await using cluster = await Cluster.start({ etcd: {}, timings: steadyTimings });
  const address = cluster.etcdAddress(((await cluster.awaitLeader()) + 1) % 3);
  using root = new GrpcClient(address);
  using app = new GrpcClient(address);
  await root.enableUsers("app");
  await app.logIn("app");
  await root.call("Campaign", { name: "app/election" });
  const waiter = app.open("Campaign", { name: "app/election" });
  const count = async () => (await root.call("Range", prefix("app"))).count;
  await until("it waits", async () => (await count()) === 2n);
  await root.call("UserChangePassword", { name: "app", password: "new" });
  expect([(await waiter.ended).details, await count()]).toEqual([invalid, 1n]);
});

test("40 users, and 300 clients of one, log in at once from one address", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  const names = Array.from({ length: 40 }, (_, index) => `user${index}`);
  await etcd.enableUsers(...names);
  const results = await Promise.all(
    [...names, ...Array(300).fill(names[39])].map((name) => failureOf(etcd.logIn(name))),
  );
  expect(new Set(results)).toEqual(new Set(["no error"]));
});

async function withServer(run) {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  await run(etcd, cluster);
}

test("the gateway takes Grpc-Metadata-Token", () =>
  withServer(async (etcd, cluster) => {
    await etcd.enableUsers();
    const headers = { "Grpc-Metadata-Token": etcd.headers.token };
    expect(
      (await fetch(`${cluster.etcdUrls[0]}/v3/kv/range`, { method: "POST", headers, body: '{"key":"YQ=="}' }))
        .status,
    ).toBe(200);
  }));

test("a user with an empty password can be added, and never logs in", () =>
  withServer(async (etcd) => {
    await etcd.enableUsers();
    await etcd.call("UserAdd", { name: "empty" });
    for (const password of ["", "x"])
      expect(await failureOf(etcd.call("Authenticate", { name: "empty", password }))).toContain(
        "authentication failed",
      );
  }));

test("the role root exists from its addition to its deletion", () =>
  withServer(async (etcd, cluster) => {
    const roles = async () => (await etcd.call("RoleList")).roles;
    expect(await roles()).toEqual([]);
    await etcd.call("RoleAdd", { name: "root" });
    await cluster.stop(0);
    cluster.restart(0);
    expect(await roles()).toEqual(["root"]);
    expect(await failureOf(etcd.call("RoleAdd", { name: "root" }))).toBe(
      "etcdserver: role name already exists",
    );
    await etcd.call("UserAdd", { name: "a" });
    await etcd.call("UserGrantRole", { user: "a", role: "root" });
    await etcd.call("RoleDelete", { role: "root" });
    expect([await roles(), (await etcd.call("UserGet", { name: "a" })).roles]).toEqual([[], []]);
    expect(await failureOf(etcd.call("RoleGet", { role: "root" }))).toBe("etcdserver: role name not found");
  }));

test("leases show to the users whom etcd allows it, on this port only", () =>
  withServer(async (root, cluster) => {
    using app = new GrpcClient(cluster.etcdAddress(0));
    await root.enableUsers("app");
    const { ID } = await root.call("LeaseGrant", { TTL: 100 });
    for (const name of ["LeaseLeases", "LeaseTimeToLive"])
      expect(await failureOf(app.call(name, { ID }))).toBe("etcdserver: user name is empty");
    await app.logIn("app");
    await root.call("Put", { key: "app/a", lease: ID });
    expect((await app.call("LeaseLeases")).leases).toEqual([{ ID }]);
    const native = cluster.client({ user: "app", password: "pw-app" });
    expect(await failureOf(Array.fromAsync(native.leases.list()))).toContain("Permission denied");
    await root.call("Put", { key: "secret", lease: ID });
    expect((await app.call("LeaseTimeToLive", { ID })).grantedTTL).toBe(100n);
    for (const name of ["LeaseLeases", "LeaseTimeToLive"])
      expect(await failureOf(app.call(name, { ID, keys: true }))).toBe("etcdserver: permission denied");
  }));

test("a user who may write no key neither lists nor revokes the empty lease of another user", () =>
  withServer(async (root, cluster) => {
    using user = new GrpcClient(cluster.etcdAddress(0));
    await root.enableUsers();
    await root.call("UserAdd", { name: "guest", password: "pw-guest" });
    await user.logIn("guest");
    const { ID } = await root.call("LeaseGrant", { TTL: 1000 });
    const outcomes = async () => [
      await failureOf(user.call("LeaseLeases")),
      await failureOf(user.call("LeaseRevoke", { ID })),
    ];
    const permit = (perm) => root.call("RoleGrantPermission", { name: "guest", perm });
    const denied = "etcdserver: permission denied";
    expect(await outcomes()).toEqual([denied, denied]);
    await root.call("RoleAdd", { name: "guest" });
    await root.call("UserGrantRole", { user: "guest", role: "guest" });
    await permit({ permType: 0, ...prefix("app") });
    expect(await outcomes()).toEqual([denied, denied]);
    // A reader that observes an election opens a session, which is a lease of its own.
    const own = await user.call("LeaseGrant", { TTL: 1000 });
    expect((await user.call("LeaseTimeToLive", { ID: own.ID })).grantedTTL).toBe(1000n);
    // Whoever may read all keys may list the leases on every port.
    await permit({ permType: 0, key: "\0", rangeEnd: "\0" });
    expect(await outcomes()).toEqual(["no error", denied]);
    await permit({ permType: 1, ...prefix("app") });
    expect(await outcomes()).toEqual(["no error", "no error"]);
  }));

test("a write through etcd's API has its user in the history, also through a follower", async () => {
  await using cluster = await Cluster.start({ etcd: {}, timings: steadyTimings });
  using etcd = new GrpcClient(cluster.etcdAddress(((await cluster.awaitLeader()) + 1) % 3));
  await etcd.enableUsers("app");
  await etcd.call("Put", { key: "app/a" });
  await etcd.logIn("app");
  await etcd.call("DeleteRange", prefix("app"));
  const env = { KVRAFT_USER: "app", KVRAFT_PASSWORD: "pw-app" };
  const { stdout } = await cluster.cli(["history", "--prefix", "app/", "--long"], { env });
  expect(stdout).toMatch(/^\S+\t\S+\tapp\tdelete\tapp\/a\n\S+\t\S+\troot\tput\tapp\/a\n$/);
});

import { afterAll, expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { status } from "@grpc/grpc-js";
import { GOAWAY, HEADERS, SETTINGS } from "../../support/http2-frames.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { failureOf, GrpcClient, prefix } from "./clients.ts";
import { RawConnection } from "./raw-connection.ts";

// Goal: a restart or an outage tells a client nothing that makes it give up.

afterAll(cleanUp);

const stopped = { code: status.UNAVAILABLE, details: "etcdserver: server stopped" };
const awaitQueue = (etcd, name, count) =>
  until("the queue", async () => (await etcd.call("Range", prefix(name))).count === count);

test("a stop sends GOAWAY, finishes the calls, ends streams for a resume, and closes with FIN", async () => {
  await using cluster = await Cluster.start({ etcd: {}, timings: steadyTimings });
  const leader = await cluster.awaitLeader();
  const follower = (leader + 1) % 3;
  using other = new GrpcClient(cluster.etcdAddress(leader));
  using etcd = new GrpcClient(cluster.etcdAddress(follower));
  await etcd.call("Campaign", { name: "election" });
  const calls = [
    etcd.open("Campaign", { name: "election" }),
    etcd.open("Observe", { name: "election" }),
    await etcd.watch({ key: "a" }),
  ];
  etcd.headers = { hasleader: "true" };
  calls.push(etcd.open("LeaseKeepAlive", { ID: 1 }), await etcd.watch({ key: "a" }));
  await awaitQueue(other, "election", 2n);
  using raw = new RawConnection(cluster.etcdAddress(follower));
  const put = raw.request(1, "Put", { key: "late" });
  raw.send(put.subarray(0, -3));
  await raw.frame(SETTINGS);

  const exit = cluster.stop(follower);
  await raw.frame(GOAWAY);
  raw.send(put.subarray(-3));
  for (const call of calls) expect(await call.ended).toEqual(stopped);
  expect((await other.call("Range", prefix("election"))).count).toBe(1n);
  expect((await raw.response(1)).header.revision).toBeGreaterThan(1n);
  expect([await raw.ending, await exit]).toEqual(["FIN", 0]);
});

test("a member completes no handshake before it is ready, and then lists its URL everywhere", async () => {
  await using cluster = new Cluster({ etcd: {} });
  cluster.restart(0);
  const probe = (path) =>
    fetch(`${cluster.etcdUrls[0]}/${path}`).then(
      ({ status }) => status,
      () => 0,
    );
  await until("it lives", async () => (await probe("livez")) === 200);
  using raw = new RawConnection(cluster.etcdAddress(0));
  raw.send(raw.request(1, "Put", { key: "early" }));
  await Bun.sleep(300);
  expect([await probe("readyz"), raw.frames]).toEqual([503, []]);
  for (const index of [1, 2]) cluster.restart(index);
  await raw.response(1);
  for (const index of [0, 1, 2]) {
    using etcd = new GrpcClient(cluster.etcdAddress(index));
    await etcd.call("Put", { key: "a" });
  }
  raw.send(raw.request(3, "MemberList", { linearizable: true }));
  expect((await raw.response(3)).members.flatMap(({ clientURLs }) => clientURLs).sort()).toEqual(
    cluster.etcdUrls.sort(),
  );
});

test("members that reach only each other's peer port list their URLs", async () => {
  await using cluster = new Cluster({ etcd: {} });
  const [peerPorts, closedPorts] = [freePorts(3), freePorts(3)];
  const servers = peerPorts.map((peerPort, index) => ({
    ip: "127.0.0.1",
    port: closedPorts[index],
    peerPort,
  }));
  for (const index of [0, 1, 2]) {
    cluster.configure(index, undefined, { etcd: {}, settings: { servers, listen: cluster.address(index) } });
    cluster.restart(index);
  }
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  const urls = () =>
    etcd.call("MemberList").then(
      ({ members }) => members.flatMap(({ clientURLs }) => clientURLs),
      () => [],
    );
  await until("three URLs", async () => (await urls()).length === 3);
});

test("without a quorum, only calls that ask for a leader are told that there is none", async () => {
  await using cluster = await Cluster.start({ etcd: {} });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  using strict = new GrpcClient(cluster.etcdAddress(0));
  await etcd.enableUsers();
  strict.headers = { ...etcd.headers, hasleader: "true" };
  const held = await etcd.call("Lock", { name: "lock" });
  const waiter = etcd.open("Lock", { name: "lock" });
  const [watch, strictWatch] = [await etcd.watch({ key: "a" }), await strict.watch({ key: "a" })];
  await awaitQueue(etcd, "lock", 2n);
  await Promise.all([1, 2].map((index) => cluster.kill9(index)));

  expect((await strictWatch.ended).details).toBe("etcdserver: no leader");
  expect(await failureOf(strict.call("Put", { key: "a" }))).toBe("etcdserver: no leader");
  watch.stream.write({ createRequest: { key: "a" } });
  const observer = etcd.open("Observe", { name: "lock" });
  expect(await failureOf(etcd.call("Range", { key: "a" }))).toBe("etcdserver: request timed out");
  using fresh = new GrpcClient(cluster.etcdAddress(0));
  await fresh.logIn("root");
  expect((await fresh.call("Range", { ...prefix("lock"), serializable: true })).count).toBe(2n);
  expect((await fresh.call("MemberList")).members).toHaveLength(3);

  for (const index of [1, 2]) cluster.restart(index);
  await Promise.all([watch.response(1), observer.response(0)]);
  await etcd.call("Put", { key: "a" });
  await watch.until("both watches have the event", () => watch.events().length === 2);
  await etcd.call("Unlock", held);
  expect((await waiter.ended).code).toBe(status.OK);
});

test("a request with an expired token does not end the open watches of a member without a leader", async () => {
  await using cluster = await Cluster.start({ etcd: { tokenTtl: "4s" } });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  await etcd.enableUsers();
  const watch = await etcd.watch({ key: "a" });
  await Bun.sleep(4500);
  await Promise.all([1, 2].map((index) => cluster.kill9(index)));
  watch.stream.write({ progressRequest: {} });
  expect((await watch.response(1)).watchId).toBe(-1n);
});

test("a Campaign whose join commits after its time leaves no key", async () => {
  await using cluster = await Cluster.start({ etcd: {} });
  const leader = await cluster.pinLeader();
  const followers = [0, 1, 2].filter((index) => index !== leader);
  using etcd = new GrpcClient(cluster.etcdAddress(leader));
  using raw = new RawConnection(cluster.etcdAddress(leader));
  const { ID: lease } = await etcd.call("LeaseGrant", { TTL: 600 });
  for (const index of followers) cluster.pause(index);
  raw.send(raw.request(1, "Campaign", { name: "election", lease }, { "grpc-timeout": "200m" }));
  await Bun.sleep(800);
  for (const index of followers) cluster.resume(index);
  await raw.frame(HEADERS, 1);
  await etcd.call("Put", { key: "later" });
  expect((await etcd.call("Range", prefix("election"))).count).toBe(0n);
});

test("a member that rejoins answers no call before it has the data", async () => {
  await using cluster = await Cluster.start({ etcd: {} });
  await cluster.stop(0);
  cluster.configure(0, undefined, { etcd: {}, settings: { rejoin: true } });
  cluster.restart(0);
  await cluster.awaitEqual();
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  await etcd.call("Put", { key: "a" });
  await cluster.kill9(0);
  rmSync(cluster.dataDir(0), { recursive: true });
  using patient = new GrpcClient(cluster.etcdAddress(0));
  const read = patient.call("Range", { key: "a", serializable: true });
  cluster.restart(0);
  expect((await read).count).toBe(1n);
});

import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { planMembers } from "./as-etcd.ts";
import { GrpcClient, textOf } from "./clients.ts";

afterAll(cleanUp);

const peerUrl = "unix://127.0.0.1:8003";
const onSockets = {
  "listen-client-urls": "unix://client:0",
  "advertise-client-urls": "unix://client:0",
  "listen-peer-urls": peerUrl,
  "initial-advertise-peer-urls": peerUrl,
  "initial-cluster": `a=${peerUrl}`,
};

function tcpSocketCount(pid) {
  const table = ["tcp", "tcp6"].map((name) => readFileSync(`/proc/${pid}/net/${name}`, "utf8")).join("");
  const sockets = table.split("\n").map((line) => `socket:[${line.trim().split(/ +/)[9]}]`);
  return readdirSync(`/proc/${pid}/fd`).filter((name) => {
    try {
      return sockets.includes(readlinkSync(`/proc/${pid}/fd/${name}`));
    } catch {
      return false;
    }
  }).length;
}

const peerUrlsAt = async (client) =>
  (await client.call("MemberList")).members.flatMap(({ peerURLs }) => peerURLs);

test("a server on Unix sockets opens no TCP port, and adds members only after it has got one", async () => {
  const [a, b] = planMembers(["a", "b"]);
  await using server = a.start(onSockets);
  await server.ready();
  using local = new GrpcClient(`unix:${a.cwd}/client:0`);
  await local.call("Put", { key: "kept" });
  expect(await peerUrlsAt(local)).toEqual([peerUrl]);
  expect(tcpSocketCount(server.child.pid)).toBe(0);
  await expect(local.call("MemberAdd", { peerURLs: [b.peerUrl] })).rejects.toThrow("is a Unix socket");
  await server.kill();

  await using moved = a.start();
  await moved.ready();
  expect(tcpSocketCount(moved.child.pid)).toBeGreaterThan(1);
  using client = new GrpcClient(a.address);
  await client.call("MemberAdd", { peerURLs: [b.peerUrl] });
  await using second = b.start({ "initial-cluster-state": "existing" });
  await second.ready();
  using other = new GrpcClient(b.address);
  expect((await other.call("Range", { key: "kept" })).count).toBe(1n);
  await until("the new peer URL", async () => (await peerUrlsAt(other)).includes(a.peerUrl));
});

test("one of several members starts on Unix sockets only when forced, and serves a watch from its last revision", async () => {
  const [a, b] = planMembers(["a", "b"]);
  await using first = a.start();
  await using second = b.start();
  await Promise.all([first.ready(), second.ready()]);
  using client = new GrpcClient(a.address);
  await client.call("Put", { key: "gone" });
  await client.call("DeleteRange", { key: "gone" });
  await first.kill();

  await using refused = a.start(onSockets);
  await refused.logs("the cluster has 2 members");
  await refused.kill();
  await using forced = a.start({ ...onSockets, "force-new-cluster": true });
  await forced.ready();
  using local = new GrpcClient(`unix:${a.cwd}/client:0`);
  const { events } = await (await local.watch({ key: "gone", startRevision: 3n })).response(1);
  expect(events.map(({ type, kv }) => [type, textOf(kv.key)])).toEqual([[1, "gone"]]);
});

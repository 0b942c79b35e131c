import { expect, test } from "bun:test";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { Call, FakeCluster, type FakeServer, type Request } from "./fake-cluster.ts";

const [ours, theirs] = ["00000000000000c1", "00000000000000c2"];
const answerAs = (name: string) => (request: Request) => request.ok(toUtf8(name));

/**
 * Makes two servers. The first one belongs to our cluster, and names both addresses as members. The second one belongs
 * to another cluster, which now listens at the address of a former member.
 */
function twoClusters(): { cluster: FakeCluster; own: FakeServer; foreign: FakeServer } {
  const cluster = new FakeCluster(2, { timeoutMs: 600 });
  const [own, foreign] = cluster.servers as [FakeServer, FakeServer];
  own.servers = "fake:5001 fake:5002";
  own.handle = answerAs("ours");
  foreign.clusterId = theirs;
  foreign.handle = answerAs("theirs");
  return { cluster, own, foreign };
}

test("a client uses no server of another cluster that listens at the address of a former member", async () => {
  const { cluster, own, foreign } = twoClusters();
  expect(cluster.client.clusterId).toBeUndefined();
  const first = new Call(cluster, cluster.client.get("k"));
  await cluster.run(50);
  expect([first.result, cluster.client.clusterId]).toEqual(["ours", ours]);
  // The second member has gone, but the first one still names it as the leader.
  own.handle = (request) => request.refuse("ErrWrongLeader", { leader: "fake:5002" });
  const calls = [cluster.client.get("k"), cluster.client.put("k", "v"), cluster.client.snapshot()];
  const later = calls.map((call) => new Call(cluster, call));
  await cluster.runUntil(() => later.every((call) => call.isSettled));
  expect(later.map(({ result }) => result)).toEqual(later.map(() => "not-done/Deadline"));
  expect(foreign.requests).toEqual([]);
  expect(later[0]!.message + later[1]!.message).toContain(theirs);
  await cluster.close();
});

test("a new cluster at the same addresses is refused, and the message names both clusters", async () => {
  const cluster = new FakeCluster(1, { timeoutMs: 300 });
  const [server] = cluster.servers as [FakeServer];
  server.handle = answerAs("ours");
  const first = new Call(cluster, cluster.client.get("k"));
  await cluster.run(50);
  expect(first.result).toBe("ours");
  server.clusterId = theirs;
  server.requests[0]!.cut();
  const later = new Call(cluster, cluster.client.get("k"));
  await cluster.runUntil(() => later.isSettled);
  expect(later.result).toBe("not-done/Deadline");
  expect(later.message).toContain(`it belongs to cluster ${theirs}, ours is ${ours}`);
  await cluster.close();
});

test("a client that is made for one cluster uses no other cluster, even if that one answers first", async () => {
  const { cluster, foreign } = twoClusters();
  const addresses = [foreign.address, ...cluster.servers.map(({ address }) => address)];
  for (const client of [
    new KVClient(clientEndsOf(addresses, cluster), { env: cluster, timeoutMs: 600, clusterId: ours }),
    new KVClient(clientEndsOf(addresses, cluster, ours), { env: cluster, timeoutMs: 600 }),
  ]) {
    expect(client.clusterId).toBe(ours);
    const call = new Call(cluster, client.get("k"));
    await cluster.runUntil(() => call.isSettled);
    expect(call.result).toBe("ours");
    void client.close();
  }
  expect(foreign.requests).toEqual([]);
  for (const clusterId of ["", "c1", "00000000000000cg"])
    expect(() => new KVClient(clientEndsOf(addresses, cluster), { env: cluster, clusterId })).toThrow(
      TypeError,
    );
  await cluster.close();
});

test("the first server that answers decides the cluster of the client, but a server without a cluster does not", async () => {
  const { cluster, own, foreign } = twoClusters();
  own.clusterId = "0000000000000000";
  const status = new Call(cluster, cluster.client.status());
  await cluster.runUntil(() => status.isSettled);
  expect(cluster.client.clusterId).toBe(theirs);
  own.clusterId = ours;
  own.requests[0]!.cut();
  const later = new Call(cluster, cluster.client.get("k"));
  await cluster.runUntil(() => later.isSettled);
  expect([later.result, own.requests.length, foreign.requests.length]).toEqual(["theirs", 1, 2]);
  await cluster.close();
});

test("a client that dials two clusters at the same time uses only one of them", async () => {
  const { cluster, own, foreign } = twoClusters();
  const status = new Call(cluster, cluster.client.status());
  await cluster.runUntil(() => status.isSettled);
  const [first, second] = cluster.client.clusterId === ours ? [own, foreign] : [foreign, own];
  expect([cluster.client.clusterId, first.requests.length, second.requests.length]).toEqual([
    first.clusterId,
    1,
    0,
  ]);
  first.handle = (request) => request.refuse("ErrWrongLeader", { leader: second.name });
  const later = new Call(cluster, cluster.client.get("k"));
  await cluster.runUntil(() => later.isSettled);
  expect([later.result, second.requests.length]).toEqual(["not-done/Deadline", 0]);
  await cluster.close();
});

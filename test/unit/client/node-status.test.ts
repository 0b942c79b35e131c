import { expect, test } from "bun:test";
import { nodeStatusOf } from "../../../src/api/status.ts";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { displacedOf } from "../../../src/client/cluster/cluster-status.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { Call, FakeCluster, type FakeServer } from "./fake-cluster.ts";

test("fields of a wrong type in the status of a node are ignored", () => {
  const said = {
    role: "leader",
    term: 3,
    leader: {},
    state: null,
    commit: "7",
    reachable: 0,
    address: 1,
    new: 1,
  };
  expect(nodeStatusOf("a:1", JSON.stringify(said))).toEqual({
    role: "leader",
    term: 3,
    address: "a:1",
    reachable: true,
  });
  for (const json of ["null", "7", "[1]", '"text"'])
    expect(nodeStatusOf("a:1", json)).toEqual({ address: "a:1", reachable: true });
  expect(() => nodeStatusOf("a:1", "{")).toThrow(SyntaxError);
});

test("control characters in the status of a node are replaced", () => {
  expect(nodeStatusOf("a:1", JSON.stringify({ state: "\u001b[2Jformed" })).state).toBe("?[2Jformed");
});

test("fields of a wrong type are also ignored in a leader's report about the other members", () => {
  const said = {
    snapshotIndex: 40,
    memberCount: 4,
    followers: [
      { nodeId: "a", address: "h:1", role: "learner", match: 7, lag: "2", state: "snap\u001bshot", new: 1 },
      null,
    ],
  };
  expect(nodeStatusOf("a:1", JSON.stringify(said))).toEqual({
    snapshotIndex: 40,
    memberCount: 4,
    followers: [{ nodeId: "a", address: "h:1", role: "learner", match: 7, state: "snap?shot" }, {}],
    address: "a:1",
    reachable: true,
  });
  expect(nodeStatusOf("a:1", '{"followers":7}')).toEqual({ address: "a:1", reachable: true });
});

test("the status reports a member at whose address another node answers", () => {
  const follower = (nodeId: string, address: string) => ({ nodeId, address });
  const followers = [follower("b", "h:2"), follower("c", "h:2"), follower("d", "h:3"), follower("e", "h:4")];
  const nodes = [
    { address: "h:1", reachable: true, nodeId: "a", followers },
    { address: "h:2", reachable: true, nodeId: "c" },
    // Nodes that do not answer, or that are not in the list, are missing for another reason.
    { address: "h:3", reachable: false },
  ];
  expect(displacedOf(nodes)).toEqual([
    {
      address: "h:2",
      reachable: false,
      nodeId: "b",
      error: "node b is expected at this address, but node c answers there",
    },
  ]);
});

test("a learner at 127.0.0.1 does not stand for the lost voter at localhost", () => {
  const followers = ["lost", "new"].map((nodeId) => ({ nodeId, address: "localhost:2" }));
  const nodes = [
    { address: "127.0.0.1:1", reachable: true, nodeId: "a", followers },
    { address: "127.0.0.1:2", reachable: true, nodeId: "new" },
  ];
  expect(displacedOf(nodes)).toMatchObject([{ nodeId: "lost", reachable: false }]);
});

test("a node that answers at two addresses is reported once", async () => {
  const cluster = new FakeCluster(3);
  const [named, own, other] = cluster.servers as [FakeServer, FakeServer, FakeServer];
  for (const [server, nodeId] of [
    [named, "a"],
    [own, "a"],
    [other, "b"],
  ] as const) {
    server.servers = "fake:5002 fake:5003";
    server.handle = (request) => request.ok(toUtf8(JSON.stringify({ nodeId })));
  }
  const client = new KVClient(clientEndsOf([named.address], cluster), { env: cluster });
  const told = client.status().then((nodes) => nodes.map(({ address, nodeId }) => `${nodeId} at ${address}`));
  const status = new Call(cluster, told);
  await cluster.runUntil(() => status.isSettled);
  expect(status.result).toBe("a at fake:5001,b at fake:5003");
  void client.close();
  await cluster.close();
});

test.each([
  [1, "answers"],
  [2, "fake:5001 accepts connections, but its answer does not arrive; check the network's MTU"],
])("a status that is lost on %d connections gives: %s", async (losses, wanted) => {
  const cluster = new FakeCluster(1);
  const [server] = cluster.servers;
  server!.handle = (request) => {
    if (server!.requests.length > losses) return request.ok(toUtf8("{}"));
    const near = cluster.net.dialled(server!.address.port).at(-1)!;
    near.peer!.isSilent = true;
    // The socket takes each ping at once, as a real one does. A delayed write would count as a sign of life.
    near.write = (bytes, from = 0, to = bytes.length) => to - from;
  };
  const status = new Call(
    cluster,
    cluster.client.status().then(([node]) => node!.error ?? "answers"),
  );
  await cluster.runUntil(() => status.isSettled);
  expect(status.result).toBe(wanted);
  await cluster.close();
});

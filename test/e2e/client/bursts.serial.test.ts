import { afterAll, beforeAll, expect, test } from "bun:test";
import { Cluster } from "../../support/processes/cluster.ts";
import { bursts } from "../../support/processes/flood-bytes.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { getOf, Stranger } from "../../support/processes/stranger.ts";
import { floodOfConnections, floodOfPeers, floodOfRequests, floodOfUnreadGets } from "../floods.ts";

// Goal: during a flood on real sockets, the leader answers each read of another client, for which it must also hear from a
// follower. test/cluster/server/bursts.real.test.ts limits the waits, in virtual time. `make bench NAME=bursts` measures them.

let cluster: Cluster;
let leader: number;
beforeAll(async () => {
  cluster = await Cluster.start();
  leader = await cluster.pinLeader();
  await cluster.client().put("key", "the value");
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

async function expectServedDuring(flood) {
  const term = await cluster.term();
  const other = await Stranger.accepted(cluster.ports[leader]);
  let id = 0;
  await flood(cluster, leader, async () => {
    expect(String(await other.ask(getOf("key", ++id)))).toContain("the value");
  });
  other.end();
  const nodes = await cluster.awaitStatus("the port takes connections", (all) => all[leader].reachable);
  expect(nodes[leader]).toMatchObject({ role: "leader", term });
}

test.each(Object.keys(bursts))("others are served during a burst of %s", (name) =>
  expectServedDuring(floodOfRequests(name)),
);

test("connections that pose as peers and send as much as they can do not stop the leader", () =>
  expectServedDuring(floodOfPeers));

test("a flood of new connections does not stop the leader", () => expectServedDuring(floodOfConnections));

test("clients that request much data and do not read it do not stop the leader", () =>
  expectServedDuring(floodOfUnreadGets));

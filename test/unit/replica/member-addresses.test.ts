import { expect, test } from "bun:test";
import { Scope } from "../../../src/env/tasks/scope.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { MemberAddresses } from "../../../src/replica/members/member-addresses.ts";
import type { Member } from "../../../src/replica/members/members.ts";
import { ManualClock } from "../../support/simulated/memory-net.ts";
import { live } from "./live.ts";

const [own, one, two] = ["1", "2", "3"].map((digit) => digit.repeat(16)) as [NodeId, NodeId, NodeId];

class World {
  readonly clock = new ManualClock();
  readonly scope = new Scope(this.clock);
  members: Member[] = [own, one, two].map((nodeId, at) => ({
    nodeId,
    address: `a:${at + 1}`,
    role: "voter",
  }));
  readonly isMet = new Set<NodeId>();
  readonly said = new Map<NodeId, string>();
  changes = 0;
  readonly places: string[] = [];
  readonly book = new MemberAddresses({
    scope: this.scope,
    env: {
      clock: this.clock,
      net: {
        listen: () => {
          throw new Error("it does not listen");
        },
        connect: (host, port) => {
          this.places.push(`${host}:${port}`);
          return { cancel: () => {} };
        },
      },
    },
    clock: { monotonicMs: () => this.clock.monotonicMs(), soon: (run) => run() },
    identity: { clusterId: "c".repeat(16), nodeId: own },
    config: { me: 0, servers: [9, 2, 7].map((port) => ({ host: "a", port })) },
    members: { inForce: live({ list: () => this.members }) },
    peers: { isMet: (nodeId) => this.isMet.has(nodeId), update: () => this.changes++ },
    boots: { admittedBoot() {} },
    accepted: { addressOf: (nodeId) => this.said.get(nodeId), clientAddressOf() {} },
  });

  addresses(): string[] {
    return this.members.map((member) => this.book.addressOf(member));
  }
}

test("a member is dialled at the address that it announces, unless it answers at its old one", () => {
  const world = new World();
  world.book.met(one, "a:8");
  // A node knows its own address.
  expect(world.addresses()).toEqual(["a:9", "a:8", "a:3"]);
  world.isMet.add(two);
  world.book.met(two, "a:7");
  world.book.met("f".repeat(16) as NodeId, "a:7");
  world.book.met(one, "no address");
  expect(world.addresses()).toEqual(["a:9", "a:8", "a:3"]);
  expect(world.changes).toBe(1);
  world.scope.close();
});

test("a node that answers a dial for another node is found there, and the missed node is dialled where it announced", () => {
  const world = new World();
  world.said.set(one, "a:3");
  world.book.missed(one, "a:2", two);
  expect(world.addresses()).toEqual(["a:9", "a:3", "a:2"]);
  world.book.missed(one, "a:3", undefined);
  expect(world.addresses()).toEqual(["a:9", "a:2", "a:2"]);
  world.scope.close();
});

test("while a member is missed, addresses at which no member is dialled are searched", () => {
  const world = new World();
  world.isMet.add(one).add(two);
  world.clock.run(2000);
  expect(world.places).toEqual([]);
  world.isMet.delete(two);
  world.clock.run(600);
  // a:1 is this node's former address, and a:7 stands only in the configuration file.
  expect(world.places.toSorted()).toEqual(["a:1", "a:7"]);
  world.scope.close();
});

test("a member that has dialled from a new address is not dead when its old address is empty", () => {
  const world = new World();
  expect(world.book.hasMoved(one, "a:2")).toBe(false);
  world.said.set(one, "a:2");
  expect(world.book.hasMoved(one, "a:2")).toBe(false);
  world.said.set(one, "a:8");
  expect(world.book.hasMoved(one, "a:2")).toBe(true);
  world.scope.close();
});

import { expect, test } from "bun:test";
import { type Address, formatAddress } from "../../../src/address/address.ts";
import { adminCalls } from "../../../src/api/admin-calls.ts";
import { Prng } from "../../../src/env/prng.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import type { Connection } from "../../../src/rpc/connection.ts";
import { type Frame, frameKind } from "../../../src/rpc/frame.ts";
import { encodeAnswerHead, encodeRefusal } from "../../../src/rpc/reply.ts";
import { Joining } from "../../../src/server/start/joining.ts";
import { statusNumber } from "../../../src/wire/result-status.ts";
import { ManualClock, MemoryNet } from "../../support/simulated/memory-net.ts";
import { EchoService } from "../../unit/rpc/echo-service.ts";

const clusterId = "00000000000000c1";
const nodeId = "00000000000000aa" as NodeId;

/** A member in memory. It accepts the node, or names the leader. */
class Member extends EchoService {
  asked = 0;
  /** The address that it gives for the leader. Undefined when it leads itself. */
  leader: Address | undefined;

  override frame(connection: Connection<{ name: string }>, frame: Frame): void {
    if (frame.kind !== frameKind.request) return;
    this.asked++;
    const body = connection.begin(frameKind.reply, frame.method, frame.requestId)!;
    if (this.leader === undefined) {
      encodeAnswerHead(body, statusNumber("OK"), { term: 1, revision: 1 });
      body.id(clusterId);
    } else {
      const leader = formatAddress(this.leader);
      const text = `The leader is ${leader}`;
      encodeRefusal(body, statusNumber("ErrWrongLeader"), {
        retryable: true,
        wasProposed: false,
        leader,
        text,
      });
    }
    connection.end();
    connection.flush();
  }
}

class World {
  readonly clock = new ManualClock();
  readonly net = new MemoryNet(this.clock, new Prng(5));
  readonly lines: string[] = [];

  member(): Member {
    return new Member({}, this);
  }

  join(address: Address, via: () => readonly Address[]): Joining {
    const log = (line: string) => void this.lines.push(line);
    return new Joining(adminCalls.join, { env: this, clusterId, nodeId, address, level: 1, via, log });
  }

  async run(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 10) {
      this.clock.run(10);
      for (let turn = 0; turn < 4; turn++) await Promise.resolve();
    }
  }
}

const nowhere: Address = { host: "127.0.0.1", port: 1 };

test("a joining server also asks servers that it learns of meanwhile", async () => {
  const world = new World();
  const member = world.member();
  const known = [nowhere];
  let clusterOf = "";
  void world
    .join({ host: "127.0.0.1", port: 2 }, () => [...known])
    .run()
    .then(({ clusterId }) => clusterId)
    .then((found) => (clusterOf = found));
  await world.run(2000);
  expect(clusterOf).toBe("");
  known.push(member.address);
  await world.run(2000);
  expect(clusterOf).toBe(clusterId);
});

test("a leader whose listed address is old asks itself to change it", async () => {
  const world = new World();
  const [own, other] = [world.member(), world.member()];
  other.leader = own.address;
  let clusterOf = "";
  void world
    .join(own.address, () => [other.address])
    .run()
    .then(({ clusterId }) => clusterId)
    .then((found) => (clusterOf = found));
  await world.run(2000);
  expect([clusterOf, own.asked, other.asked]).toEqual([clusterId, 1, 1]);
});

test("a server at the former address of the leader that is sent to itself asks the other servers next", async () => {
  const world = new World();
  const [own, other, leader] = [world.member(), world.member(), world.member()];
  for (const each of [own, other]) each.leader = own.address;
  let clusterOf = "";
  void world
    .join(own.address, () => [other.address, leader.address])
    .run()
    .then(({ clusterId }) => clusterId)
    .then((found) => (clusterOf = found));
  await world.run(5000);
  expect(clusterOf).toBe(clusterId);
});

import { expect, test } from "bun:test";
import { clientEndsOf } from "../../../src/client/client-ends.ts";
import { KVClient } from "../../../src/client/kv-client.ts";
import type { KVError } from "../../../src/client/kv-error.ts";
import type { ConnectFailure, Net, Socket, SocketHandler } from "../../../src/env/net/net.ts";
import { AssertionError } from "../../../src/lib/assert.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { Forwarder } from "../../../src/protocols/native/forwarder.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { method } from "../../../src/rpc/method.ts";
import type { CallResult } from "../../../src/rpc/pending-calls.ts";
import { mayForward } from "../../../src/rpc/request.ts";
import { type Machine, World } from "../../support/simulated/world.ts";
import { commandOf, put } from "../../support/state/timed-replica.ts";
import { RawClient } from "./raw-client.ts";

// Goal: every member answers every request, so a client that reaches only a follower can do everything.
// Method: whole servers in memory, and clients whose network reaches some of them only.

/** The network of a client that reaches only these machines. Dials to other machines are never answered. */
class NarrowNet implements Net {
  readonly #world: World;
  readonly reachable: Set<Machine>;

  constructor(world: World, ...reachable: Machine[]) {
    this.#world = world;
    this.reachable = new Set(reachable);
  }

  listen(): never {
    throw new Error("a client does not listen");
  }

  connect(
    host: string,
    port: number,
    opened: (socket: Socket) => SocketHandler,
    failed: (reason: string, kind: ConnectFailure) => void,
  ): { cancel(): void } {
    const isReachable = [...this.reachable].some(({ address }) => address.port === port);
    return isReachable ? this.#world.net.connect(host, port, opened, failed) : { cancel() {} };
  }
}

function clientOf(world: World, ...reachable: Machine[]): { client: KVClient; net: NarrowNet } {
  const net = new NarrowNet(world, ...reachable);
  const env = { clock: world.clock, net };
  const addresses = reachable.map(({ address }) => address);
  return { client: new KVClient(clientEndsOf(addresses, env), { env, timeoutMs: 5000 }), net };
}

async function cluster(count = 3): Promise<{ world: World; leader: Machine; followers: Machine[] }> {
  const world = new World(count);
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  await world.run(100);
  const leader = world.leader!;
  return { world, leader, followers: world.machines.filter((machine) => machine !== leader) };
}

test("a client that reaches only a follower writes, reads, deletes, and asks about the members", async () => {
  const { world, followers } = await cluster();
  const { client } = clientOf(world, followers[0]!);
  for (let count = 0; count < 20; count++) await world.wait(client.put(`k${count}`, `v${count}`));
  expect(await world.wait(client.get("k7"))).toBe("v7");
  expect(await world.wait(client.getRecord("k7"))).toMatchObject({ count: 1 });
  expect(await world.wait(client.get("missing"))).toBeUndefined();
  expect(await world.wait(client.delete("k7"))).toBe(true);
  expect(await world.wait(client.delete("k7"))).toBe(false);
  const { members } = await world.wait(client.members());
  expect(members.map(({ role }) => role)).toEqual(["voter", "voter", "voter"]);
  expect(members.every(({ match }) => match !== undefined)).toBe(true);
  await world.wait(client.close());
  await world.stop();
});

test("a client that reaches only a follower changes the members, moves the leadership, and reads a snapshot", async () => {
  const { world, followers } = await cluster();
  const [near, far] = followers as [Machine, Machine];
  const { client } = clientOf(world, near);
  await world.wait(client.put("a", "1"));
  const snapshot = await world.wait(client.snapshot({ fresh: true }));
  expect(snapshot.address.port).toBe(near.address.port);
  expect(snapshot.revision).toBeGreaterThan(0);
  snapshot.close();
  await world.wait(client.transferLeadership());
  const { members } = await world.wait(client.members());
  const gone = members.find(({ address }) => address.endsWith(`:${far.address.port}`))!;
  await world.wait(client.changeMembers({ remove: [gone.nodeId] }));
  expect((await world.wait(client.members())).members.length).toBe(2);
  await world.wait(client.close());
});

test("a read at a follower that is behind sees every write that was answered before", async () => {
  const { world, leader, followers } = await cluster();
  const [near] = followers as [Machine];
  const [writer, reader] = [clientOf(world, leader).client, clientOf(world, near).client];
  await world.wait(reader.get("warm"));
  for (let count = 0; count < 50; count++) {
    await world.wait(writer.put("a", `${count}`));
    expect(await world.wait(reader.get("a"))).toBe(`${count}`);
  }
  // A follower whose disk hangs cannot apply entries, so the leader answers for it.
  near.isDiskHung = true;
  await world.wait(writer.put("a", "last"));
  expect(await world.wait(reader.get("a"))).toBe("last");
  near.isDiskHung = false;
  await world.wait(Promise.all([writer.close(), reader.close()]));
  await world.stop();
});

test("a follower that is behind refuses to tell a client its log index, and continues", async () => {
  const { world, leader, followers } = await cluster();
  const [near] = followers as [Machine];
  const [writer, reader] = [clientOf(world, leader).client, clientOf(world, near).client];
  near.isDiskHung = true;
  await world.wait(writer.put("a", "1"));
  const raw = new RawClient(world, near);
  const reply = raw.call(method.readIndex, 5000, () => {}, mayForward);
  await world.until(() => reply.status !== undefined, "an answer");
  expect(reply.status).toBe("ErrWrongLeader");
  expect(reply.text).toStartWith("This node is behind; the leader is ");
  near.isDiskHung = false;
  expect(await world.wait(reader.get("a"))).toBe("1");
  await world.wait(Promise.all([writer.close(), reader.close(), raw.close()]));
  await world.stop();
});

test("a request that cannot be encoded for the leader is answered as not sent, and a bug is thrown", () => {
  let error: Error = new KvraftError("INVALID_ARGUMENT", "it is too large");
  const leader = () => "0000000000000001" as NodeId;
  const forwarder = new Forwarder({ leader, request: (_, call) => call.reject(error) });
  const results: CallResult[] = [];
  const relay = () =>
    forwarder.relay(method.members, new Uint8Array(0), { remainingMs: 100 }, (result) =>
      results.push(result),
    );
  relay();
  expect(results).toMatchObject([
    { ok: false, wasSent: false, text: expect.stringContaining(error.message) },
  ]);
  expect(forwarder.count).toBe(0);
  error = new AssertionError("a bug");
  expect(relay).toThrow(error);
  expect(results.length).toBe(1);
});

test("a client asks the leader itself again as soon as it can reach the leader", async () => {
  const { world, leader, followers } = await cluster();
  const { client, net } = clientOf(world, followers[0]!);
  await world.wait(client.put("a", "1"));
  net.reachable.add(leader);
  for (let count = 0; count < 200; count++) await world.wait(client.put("a", `${count}`));
  // The client does not need the follower any more.
  followers[0]!.crash("kept");
  const startedMs = world.clock.monotonicMs();
  await world.wait(client.put("a", "2"));
  expect(world.clock.monotonicMs() - startedMs).toBeLessThan(100);
  await world.wait(client.close());
  await world.stop();
});

test("without a majority a forwarded write or read ends before its deadline, as not done or unknown", async () => {
  const { world, leader, followers } = await cluster();
  const [near, far] = followers as [Machine, Machine];
  const { client } = clientOf(world, near);
  await world.wait(client.put("a", "1"));
  leader.crash("kept");
  far.crash("kept");
  const read = await world.wait(client.get("a").catch((error: unknown) => error));
  expect(read).toMatchObject({ outcome: "not-done" });
  const write = await world.wait(client.put("a", "2").catch((error: unknown) => error));
  // The follower may have sent the command to the leader before it knew that the leader was dead.
  expect(["not-done", "unknown"]).toContain((write as KVError).outcome);
  await world.wait(client.close());
});

test("a member that does not lead refuses a forwarded request, and does not forward it again", async () => {
  const { world, leader, followers } = await cluster();
  const { client } = clientOf(world, followers[0]!);
  await world.wait(client.put("a", "1"));
  // The leader ends. The requests that the follower forwards reach a member that does not lead, or nobody.
  leader.crash("kept");
  const put = client.put("a", "2");
  await world.until(() => world.leader !== undefined, "another leader");
  await world.wait(put);
  expect(await world.wait(client.getRecord("a"))).toMatchObject({ count: 2 });
  await world.wait(client.close());
  await world.stop();
});

test("a follower calls a write unknown that the leader has proposed before it lost its majority", async () => {
  const { world, leader, followers } = await cluster();
  for (const machine of world.machines) machine.isDiskHung = true;
  const reply = new RawClient(world, followers[0]!).propose(commandOf([put("a")]), mayForward);
  await world.run(50);
  // The leader's replies still reach the follower, over the connection that the follower has opened.
  followers[1]!.crash();
  leader.holdTo(followers[0]!);
  await world.until(() => reply.status !== undefined, "an answer");
  expect(reply).toMatchObject({ wasProposed: true, text: expect.stringContaining("lost the leadership") });
});

test("a follower calls a write unknown that it has sent to a leader that dies", async () => {
  const { world, leader, followers } = await cluster();
  for (const machine of world.machines) machine.isDiskHung = true;
  const reply = new RawClient(world, followers[0]!).propose(commandOf([put("a")]), mayForward);
  await world.run(50);
  leader.crash("kept");
  await world.until(() => reply.status !== undefined, "an answer");
  expect(reply).toMatchObject({ wasProposed: true, text: expect.stringContaining("did not answer") });
});

test("a write is unknown if the leader's reply cannot be read", () => {
  const forwarder = new Forwarder({
    leader: () => "0000000000000001" as NodeId,
    request: (_, call) => call.resolve({ ok: true, body: Uint8Array.of(255) }),
  });
  const told = [];
  const caller = {
    mayForward: true,
    remainingMs: 100,
    refused: (status) => told.push(status),
    unknown: (text) => told.push(text),
  };
  const command = commandOf([put("a")]);
  forwarder.propose(caller, command, command);
  expect(told).toEqual([expect.stringContaining("reply cannot be read")]);
});

import { expect, spyOn, test } from "bun:test";
import { concatBytes } from "../../../src/lib/bytes.ts";
import { Connection } from "../../../src/rpc/connection.ts";
import { FrameParser } from "../../../src/rpc/frame.ts";
import { burstOf, bursts, peerFloods } from "../../support/processes/flood-bytes.ts";
import { getOf, hello } from "../../support/processes/stranger.ts";
import { onStage } from "../coordination/stage.ts";

// Goal: a flood delays the timers of the leader and other clients by a few turns of the event loop. Method: each frame
// costs virtual time, and a whole flood arrives at once. To handle it in one piece would take longer than an election.

const frameMs = 0.1;
/** A turn also answers all puts that have committed together. How many those are depends on the seed: 35 to 70 ms of them. */
const seed = 10;

/** Makes each call of a method cost virtual time. */
function charge(world, { prototype }, name, ms) {
  const original = prototype[name];
  return spyOn(prototype, name).mockImplementation(function (...args) {
    world.clock.standStill(ms);
    return original.apply(this, args);
  });
}

/** Returns the socket of a connection to the leader, whose hello is answered. */
function connect(world, fields) {
  const { host, port } = world.leader.address;
  return new Promise((resolve, reject) => {
    const opened = (socket) => {
      world.clock.soon(() => deliver(socket, hello(fields)));
      return { data: () => resolve(socket), drain() {}, ended() {}, closed() {} };
    };
    world.net.connect(host, port, opened, reject);
  });
}

const deliver = (socket, bytes) => socket.peer.handler.data(bytes);

async function expectServedDuring({ world, client }, floods) {
  const { clock } = world;
  await client.put("key", "value");
  const terms = async () => (await client.status()).map(({ role, term }) => [role, term]);
  const before = await terms();
  const sockets = await Promise.all(floods.map(({ fields }) => connect(world, fields)));
  using reads = charge(world, FrameParser, "next", frameMs);
  using _ = charge(world, Connection, "begin", frameMs);
  for (const [at, socket] of sockets.entries()) clock.soon(() => deliver(socket, floods[at].bytes));
  let longestTurnMs = 0;
  const watchTurns = (lastMs) => {
    const nowMs = clock.monotonicMs();
    longestTurnMs = Math.max(longestTurnMs, nowMs - lastMs);
    clock.after(1, () => watchTurns(nowMs));
  };
  watchTurns(clock.monotonicMs());
  let served = 0;
  for (; reads.mock.calls.length < 10_000; served++) expect(await client.get("key")).toBe("value");
  expect(longestTurnMs).toBeLessThan(world.timings.heartbeatMs);
  expect(served).toBeGreaterThan(3);
  expect(await terms()).toEqual(before);
}

for (const [name, [, number, write]] of Object.entries(bursts))
  test(
    `a burst of ${name} causes no election, and others are served in between`,
    onStage(
      async (stage) => {
        await expectServedDuring(stage, [{ bytes: burstOf(10_000, number, write) }]);
      },
      3,
      seed,
    ),
  );

test(
  "connections that pose as peers and send as much as they can do not unseat the leader",
  onStage(async (stage) => {
    const { clusterId, nodeId } = (await stage.client.status()).find(({ role }) => role === "follower");
    await expectServedDuring(stage, peerFloods(clusterId, nodeId, 2_000));
  }, 3),
);

test(
  "clients that request much data and do not read it delay others by at most one round of large reads",
  onStage(async ({ world, client, sleep }) => {
    await client.put("large", new Uint8Array(300_000));
    const sockets = await Promise.all(Array.from({ length: 20 }, () => connect(world)));
    const gets = concatBytes(Array.from({ length: 50 }, (_, id) => getOf("large", id + 1)));
    using answers = charge(world, Connection, "begin", 5);
    for (const socket of sockets) {
      socket.pause();
      deliver(socket, gets);
    }
    await client.get("key");
    expect(answers.mock.calls.length).toBeLessThan(2 * sockets.length);
    await sleep(1000);
    // Four values fill the backlog of a connection.
    expect(answers.mock.calls.length).toBeWithin(4 * sockets.length, 5 * sockets.length);
  }),
);

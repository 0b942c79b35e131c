import { expect, test } from "bun:test";
import type { Socket } from "../../../src/env/net/net.ts";
import { Prng } from "../../../src/env/prng.ts";
import { type Bytes, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import type { Closing, LinkOptions } from "../../../src/rpc/byte-link.ts";
import { Connection, type ConnectionOwner } from "../../../src/rpc/connection.ts";
import { type Frame, frameKind } from "../../../src/rpc/frame.ts";
import { LinkHistory } from "../../../src/rpc/link-health.ts";
import { ManualClock, MemoryNet, type MemorySocket } from "../../support/simulated/memory-net.ts";

const seed = Number(process.env["SEED"] ?? 20260723);

/** Records the events of a connection. */
class Owner implements ConnectionOwner<undefined> {
  readonly frames: { requestId: number; body: string }[] = [];
  readonly closings: Closing[] = [];
  readonly onFrame: (connection: Connection<undefined>, frame: Frame) => void;

  constructor(onFrame: (connection: Connection<undefined>, frame: Frame) => void = () => {}) {
    this.onFrame = onFrame;
  }

  frame(connection: Connection<undefined>, frame: Frame): void {
    this.frames.push({ requestId: frame.requestId, body: toHex(frame.body()) });
    this.onFrame(connection, frame);
  }

  closed(_: Connection<undefined>, closing: Closing): void {
    this.closings.push(closing);
  }
}

interface Pair {
  clock: ManualClock;
  near: Connection<undefined>;
  far: Connection<undefined>;
  nearOwner: Owner;
  farOwner: Owner;
  nearSocket: MemorySocket;
  farSocket: MemorySocket;
}

/** Both ends of an established connection. `near` has dialled, `far` has accepted. */
function pair(prng: Prng, options: Partial<LinkOptions> = {}, farOwner = new Owner()): Pair {
  const clock = new ManualClock();
  const net = new MemoryNet(clock, prng);
  const nearOwner = new Owner();
  const connections: Connection<undefined>[] = [];
  const sockets: Socket[] = [];
  const open = (owner: Owner, side: "dialled" | "accepted") => (socket: Socket) => {
    const connection = new Connection<undefined>(clock, socket, owner, { side, ...options });
    connection.establish();
    connections.push(connection);
    sockets.push(socket);
    return connection.link;
  };
  const { port } = net.listen("memory", 0, open(farOwner, "accepted"));
  net.connect("memory", port, open(nearOwner, "dialled"), () => {});
  clock.run(2);
  return {
    clock,
    nearOwner,
    farOwner,
    far: connections[0]!,
    near: connections[1]!,
    farSocket: sockets[0] as MemorySocket,
    nearSocket: sockets[1] as MemorySocket,
  };
}

function post(connection: Connection<undefined>, kind: 1 | 2 | 3, requestId: number, body: Bytes): boolean {
  const output = connection.begin(kind, 1, requestId);
  if (output === undefined) return false;
  output.raw(body);
  connection.end();
  return true;
}

test("frames arrive once and in order in both directions, through partial writes and small pieces", () => {
  for (let round = 0; round < 30; round++) {
    const prng = new Prng(seed + round);
    const { clock, near, far, nearOwner, farOwner } = pair(prng);
    const sent: [typeof farOwner.frames, typeof nearOwner.frames] = [[], []];
    for (let turn = 0; turn < 40; turn++) {
      for (const [place, connection] of [near, far].entries()) {
        for (let count = prng.int(0, 4); count > 0; count--) {
          const length = prng.chance(1, 10) ? prng.int(0, 9000) : prng.int(0, 50);
          const body = new Uint8Array(length).map(() => prng.int(0, 255));
          const requestId = prng.u32();
          expect(post(connection, frameKind.message, requestId, body)).toBe(true);
          sent[place as 0 | 1].push({ requestId, body: toHex(body) });
        }
        connection.flush();
      }
      clock.run(prng.int(0, 3));
    }
    clock.run(1000);
    near.close("done");
    far.close("done");
    clock.run(10_000);
    expect(farOwner.frames, `seed ${seed} round ${round}`).toEqual(sent[0]);
    expect(nearOwner.frames, `seed ${seed} round ${round}`).toEqual(sent[1]);
    expect(nearOwner.closings.map((closing) => closing.cause)).toEqual(["closed"]);
    expect(farOwner.closings.map((closing) => closing.cause)).toEqual(["closed"]);
    expect(clock.pendingCount, "no timer outlives its connection").toBe(0);
  }
});

test("all frames of a turn leave in one write", () => {
  const { near, nearSocket } = pair(new Prng(seed));
  for (let count = 0; count < 20; count++) post(near, frameKind.message, 0, toUtf8("small"));
  expect(nearSocket.writeCount).toBe(0);
  expect(near.queuedBytes).toBe(20 * 21);
  near.flush();
  expect(nearSocket.writeCount).toBeLessThanOrEqual(1);
  near.flush();
  expect(nearSocket.writeCount).toBeLessThanOrEqual(2);
});

test("a close loses no byte while the peer reads, even slowly", () => {
  const { clock, near, farOwner, nearOwner, nearSocket } = pair(new Prng(seed), { closeGraceMs: 200 });
  const body = new Uint8Array(30_000).fill(1);
  for (let count = 0; count < 5; count++) post(near, frameKind.message, count, body);
  nearSocket.isRead = false;
  near.close("done");
  expect(post(near, frameKind.message, 9, body)).toBe(false);
  // The close takes far longer than closeGraceMs, but it makes progress all the time.
  for (let pause = 0; pause < 1000; pause++) {
    clock.run(30);
    nearSocket.deliverAgain();
    clock.run(2);
    nearSocket.isRead = false;
  }
  expect(farOwner.frames.map((frame) => frame.requestId)).toEqual([0, 1, 2, 3, 4]);
  expect(nearOwner.closings).toEqual([{ cause: "closed", text: "done" }]);
});

test("a close without progress is cut off after closeGraceMs", () => {
  const { clock, near, nearOwner, nearSocket, farOwner } = pair(new Prng(seed), { closeGraceMs: 50 });
  nearSocket.isRead = false;
  post(near, frameKind.message, 0, new Uint8Array(50_000));
  near.close("done");
  clock.run(49);
  expect(nearOwner.closings).toEqual([]);
  clock.run(2);
  expect(nearOwner.closings).toEqual([{ cause: "lost", text: "it stalled for 50 ms while closing" }]);
  expect(farOwner.closings.map((closing) => closing.cause)).toEqual(["lost"]);
});

test("requests that arrived before the peer ended its side are still answered", () => {
  const farOwner = new Owner();
  const { clock, near, far, nearSocket, nearOwner } = pair(new Prng(seed), {}, farOwner);
  post(near, frameKind.request, 1, toUtf8("a"));
  post(near, frameKind.request, 2, toUtf8("b"));
  near.flush();
  clock.run(20);
  nearSocket.shutdown(); // `near.close` would send a goodbye, and then no replies arrive.
  clock.run(20);
  expect(far.isOpen).toBe(true);
  post(far, frameKind.reply, 1, toUtf8("A"));
  far.flush();
  clock.run(20);
  expect(far.isOpen).toBe(true);
  post(far, frameKind.reply, 2, toUtf8("B"));
  expect(far.isOpen).toBe(false);
  clock.run(20);
  expect(nearOwner.frames.map((frame) => frame.requestId)).toEqual([1, 2]);
  expect(farOwner.closings).toEqual([{ cause: "ended", text: "the other side has ended" }]);
});

test("a server closes after a goodbye without an answer to open requests", () => {
  const { clock, near, nearOwner, farOwner } = pair(new Prng(seed));
  post(near, frameKind.request, 1, toUtf8("a"));
  near.close("done");
  clock.run(20);
  expect(farOwner.frames.map((frame) => frame.requestId)).toEqual([1]);
  expect(nearOwner.closings).toEqual([{ cause: "closed", text: "done" }]);
  expect(farOwner.closings).toEqual([{ cause: "ended", text: "the other side has ended" }]);
});

test("requests after a goodbye are dropped", () => {
  const { clock, near, farOwner } = pair(new Prng(seed));
  for (let id = 1; id <= 3; id++) {
    post(near, frameKind.request, id, toUtf8("a"));
    near.begin(frameKind.goodbye, 0, 0);
    near.end();
  }
  near.flush();
  clock.run(20);
  expect(farOwner.frames.map((frame) => frame.requestId)).toEqual([1]);
});

test("an open request keeps a half-open connection for at most halfOpenMs", () => {
  const { clock, near, far, farOwner, nearSocket } = pair(new Prng(seed), { halfOpenMs: 100 });
  post(near, frameKind.request, 1, toUtf8("a"));
  near.flush();
  clock.run(20);
  nearSocket.shutdown();
  clock.run(90);
  expect(far.isOpen).toBe(true);
  clock.run(30);
  expect(farOwner.closings.map((closing) => closing.cause)).toEqual(["ended"]);
});

test("a full queue cuts off an accepted connection, and only refuses frames on a dialled one", () => {
  const { clock, far, farSocket, farOwner, nearOwner } = pair(new Prng(seed), {
    outputBytesMax: 10_000,
  });
  farSocket.isRead = false;
  let count = 0;
  while (post(far, frameKind.message, 0, new Uint8Array(1000))) {
    far.flush();
    count++;
  }
  // The limit, the frame that crossed it, and the bytes that the socket took (at most 4096).
  expect(count).toBeGreaterThanOrEqual(10);
  expect(count).toBeLessThanOrEqual(15);
  expect(farOwner.closings).toEqual([]);
  clock.run(1);
  expect(farOwner.closings.map((closing) => closing.cause)).toEqual(["full"]);
  expect(nearOwner.closings.map((closing) => closing.cause)).toEqual(["lost"]);

  const other = pair(new Prng(seed), { outputBytesMax: 10_000 });
  other.nearSocket.isRead = false;
  while (post(other.near, frameKind.message, 0, new Uint8Array(1000))) other.near.flush();
  expect(other.near.link.hasRoom).toBe(false);
  expect(other.near.isOpen).toBe(true);
  other.nearSocket.deliverAgain();
  other.clock.run(100);
  expect(other.near.queuedBytes).toBe(0);
  expect(post(other.near, frameKind.message, 0, new Uint8Array(1000))).toBe(true);
});

test("a cancelled frame is not sent, and the frames around it are", () => {
  const { clock, near, farOwner } = pair(new Prng(seed));
  post(near, frameKind.message, 1, toUtf8("one"));
  near.begin(frameKind.message, 1, 2)!.raw(new Uint8Array(5000));
  near.cancel();
  post(near, frameKind.message, 3, toUtf8("three"));
  near.flush();
  clock.run(100);
  expect(farOwner.frames.map((frame) => frame.requestId)).toEqual([1, 3]);
});

test("an invalid body closes the connection, and the frames after it are dropped", () => {
  const farOwner = new Owner((_, frame) => {
    if (frame.requestId === 2) throw new DecodeError("a record ends early");
  });
  const { clock, near, nearOwner } = pair(new Prng(seed), {}, farOwner);
  for (const id of [1, 2, 3]) post(near, frameKind.request, id, toUtf8("x"));
  near.flush();
  clock.run(100);
  expect(farOwner.frames.map((frame) => frame.requestId)).toEqual([1, 2]);
  expect(farOwner.closings).toEqual([
    { cause: "protocol", text: "KVServer.Get cannot be read: a record ends early" },
  ]);
  expect(nearOwner.closings).toHaveLength(1);
});

test("the reason of the close says when the peer ended inside a frame", () => {
  const { clock, nearSocket, farOwner } = pair(new Prng(seed));
  nearSocket.write(new Uint8Array([5, 0, 0, 0, 1]));
  clock.run(5);
  nearSocket.shutdown();
  clock.run(5);
  expect(farOwner.closings.map((closing) => closing.cause)).toEqual(["protocol"]);
  expect(farOwner.closings[0]!.text).toMatch(/^the other side ended [1-5] bytes into a frame$/);
});

test("a second hello closes the connection", () => {
  const { clock, near, farOwner } = pair(new Prng(seed));
  near.begin(frameKind.hello, 0, 0);
  near.end();
  near.flush();
  clock.run(10);
  expect(farOwner.frames).toEqual([]);
  expect(farOwner.closings).toEqual([{ cause: "protocol", text: "a hello arrived after the first one" }]);
});

test("closed is called exactly once after any mix of closes, losses and frames", () => {
  for (let round = 0; round < 50; round++) {
    const prng = new Prng(seed + round);
    const { clock, near, far, nearOwner, farOwner } = pair(prng);
    for (let step = 0; step < 6; step++) {
      const connection = prng.pick([near, far]);
      const other = () => connection.terminate({ cause: "closed", text: "dropped" });
      prng.pick([
        () => connection.close("done"),
        () => (prng.chance(1, 3) ? other() : undefined),
        () => post(connection, frameKind.message, 1, new Uint8Array(prng.int(0, 9000))),
        () => connection.flush(),
      ])();
      clock.run(prng.int(0, 2));
    }
    near.close("done");
    clock.run(60_000);
    expect(nearOwner.closings, `seed ${seed} round ${round}`).toHaveLength(1);
    expect(farOwner.closings, `seed ${seed} round ${round}`).toHaveLength(1);
    expect(clock.pendingCount).toBe(0);
  }
});

test("the sender of a large frame gets pongs while it sends, and the sender of a small piece gets none", () => {
  const { clock, near, far, nearSocket, farOwner } = pair(new Prng(seed));
  const bytes = new Uint8Array(64 * 1024);
  nearSocket.write(new Uint8Array([0, 0, 2, 0]));
  clock.run(1000);
  near.link.takeHeard();
  clock.run(1000);
  expect(near.link.takeHeard()).toBe(false);
  // The frame arrives slowly and is never complete, so the peer could not read a ping after it.
  for (let count = 0; count < 16; count++) {
    nearSocket.write(bytes.subarray(0, 4096));
    clock.run(250);
    if (count >= 8) expect(near.link.takeHeard()).toBe(true);
  }
  expect(farOwner.frames).toEqual([]);
  expect(far.isOpen).toBe(true);
});

test("a ping gets a pong, and the owners see neither of them", () => {
  const { clock, near, far, nearOwner, farOwner, farSocket } = pair(new Prng(seed));
  near.link.takeHeard();
  near.ping();
  clock.run(20);
  expect(near.link.takeHeard()).toBe(true);
  expect(farSocket.writeCount).toBeGreaterThan(0);
  far.ping();
  clock.run(20);
  expect(far.link.takeHeard()).toBe(true);
  expect([nearOwner.frames, farOwner.frames]).toEqual([[], []]);
});

test("no ping is sent to a peer that has ended its side", () => {
  const { clock, near, far, nearSocket, farSocket, farOwner } = pair(new Prng(seed));
  post(near, frameKind.request, 1, toUtf8("asked"));
  near.flush();
  clock.run(20);
  nearSocket.shutdown();
  clock.run(20);
  const writes = farSocket.writeCount;
  far.ping();
  expect(farSocket.writeCount).toBe(writes);
  expect(far.isOpen).toBe(true);
  expect(farOwner.closings).toEqual([]);
});

test("on a dialled connection only replies and pongs show that the peer receives bytes, and messages do not", () => {
  const { clock, near, far } = pair(new Prng(seed));
  const heardAfter = (send: () => void) => {
    near.link.takeHeard();
    send();
    far.flush();
    clock.run(20);
    return near.link.takeHeard();
  };
  expect(heardAfter(() => post(far, frameKind.message, 0, toUtf8("m")))).toBe(false);
  expect(heardAfter(() => post(far, frameKind.reply, 1, toUtf8("r")))).toBe(true);
  expect(heardAfter(() => near.ping())).toBe(true);
  // On an accepted connection every frame counts.
  far.link.takeHeard();
  post(near, frameKind.message, 0, toUtf8("m"));
  near.flush();
  clock.run(20);
  expect(far.link.takeHeard()).toBe(true);
});

function markSilent(connection: Connection, clock): void {
  connection.health.dialled(new LinkHistory(clock, true));
  while (connection.health.check(false) !== "redial");
  connection.ping();
}

test("a silence ends only with the answer to a ping that was sent during the silence", () => {
  const { clock, near, far, farSocket } = pair(new Prng(seed));
  farSocket.isSilent = true;
  near.ping();
  clock.run(20);
  markSilent(near, clock);
  expect(near.health.isSilent).toBe(true);
  // These are a message, and the answer to the ping before the silence.
  post(far, frameKind.message, 0, toUtf8("m"));
  far.flush();
  farSocket.isSilent = false;
  farSocket.deliverAgain();
  clock.run(1);
  expect(near.health.isSilent).toBe(true);
  clock.run(20);
  expect(near.health.isSilent).toBe(false);
});

test("a silence ends although another ping was sent before the answer arrived", () => {
  const { clock, near, nearSocket, farSocket } = pair(new Prng(seed));
  farSocket.isSilent = true;
  markSilent(near, clock);
  clock.run(20);
  nearSocket.isSilent = true;
  near.ping();
  farSocket.isSilent = false;
  farSocket.deliverAgain();
  clock.run(20);
  expect(near.health.isSilent).toBe(false);
});

test.each([
  ["ends a silence if it confirms entries", true],
  ["ends no silence if it confirms only a request", false],
])("the answer to an earlier ping %s", (_, hasEntries) => {
  const { clock, near, nearSocket, farSocket } = pair(new Prng(seed));
  farSocket.isSilent = true;
  post(near, hasEntries ? frameKind.message : frameKind.request, 1, new Uint8Array(600));
  if (hasEntries) near.health.entriesQueued();
  near.ping();
  clock.run(50);
  nearSocket.isSilent = true;
  markSilent(near, clock);
  farSocket.isSilent = false;
  farSocket.deliverAgain();
  clock.run(20);
  expect(near.health.isSilent).toBe(!hasEntries);
});

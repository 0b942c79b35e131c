import { expect, test } from "bun:test";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { Connection } from "../../../src/rpc/connection.ts";
import { beginFrame, endFrame, type Frame, frameKind } from "../../../src/rpc/frame.ts";
import { Account } from "../../../src/rpc/memory/ledger.ts";
import { ReadBudget } from "../../../src/rpc/read-budget.ts";
import { unreadChunksMax } from "../../../src/rpc/wire-limits.ts";

/** A world in which time passes only while a frame is handled, and the test runs each turn of the event loop. */
class Scene {
  nowMs = 0;
  openRequestsMax = 1_000_000;
  readonly handled: string[] = [];
  #soon: (() => void)[] = [];
  readonly turns: ReadBudget;
  readonly #clock = {
    monotonicMs: () => this.nowMs,
    wallMs: () => 0,
    after: () => ({ cancel() {} }),
    soon: (run: () => void) => void this.#soon.push(run),
  };

  constructor(bytesMax = 1_000_000_000) {
    this.turns = new ReadBudget(this.#clock, {
      ms: 4,
      bytesMax,
      openRequestsMax: () => this.openRequestsMax,
    });
  }

  connect(name: string) {
    const socket = {
      remote: name,
      isPaused: false,
      room: 1_000_000_000,
      write: (bytes: Uint8Array, from = 0, to = bytes.length) => {
        const count = Math.min(to - from, socket.room);
        socket.room -= count;
        return count;
      },
      shutdown() {},
      terminate() {},
      pause: () => {
        socket.isPaused = true;
      },
      resume: () => {
        socket.isPaused = false;
      },
    };
    const frame = (_: unknown, { requestId }: Frame) => {
      this.nowMs += 0.1;
      this.handled.push(`${name}${requestId}`);
    };
    const owner = {
      frame,
      closed: () => void this.handled.push(`${name} closed`),
      hasRoomAgain: () => void this.handled.push(`${name} has room`),
    };
    const connection = new Connection(this.#clock, socket, owner, { side: "accepted" });
    connection.establish();
    connection.link.countIn(new Account("clients", 1_000_000_000), this.turns);
    return { connection, socket };
  }

  /** Runs one turn of the event loop. Returns the requests that were handled in it, and its duration. */
  turn(): { handled: string[]; ms: number } {
    const [before, count] = [this.nowMs, this.handled.length];
    for (const run of this.#soon.splice(0)) run();
    return { handled: this.handled.slice(count), ms: this.nowMs - before };
  }
}

function requests(count: number): Uint8Array {
  const output = new ByteWriter();
  for (let id = 1; id <= count; id++) {
    const start = beginFrame(output, frameKind.request, 1, id);
    output.raw(new Uint8Array(100));
    endFrame(output, start);
  }
  return output.take();
}

test("a burst takes a few milliseconds of each turn, and all of its requests are handled in order", () => {
  const scene = new Scene();
  const { connection, socket } = scene.connect("a");
  connection.link.data(requests(1_000));
  expect(scene.nowMs).toBeLessThan(6);
  expect(socket.isPaused).toBe(true);
  let turns = 0;
  for (; socket.isPaused; turns++) expect(scene.turn().ms).toBeLessThan(6);
  expect(turns).toBeGreaterThan(15);
  expect(scene.handled).toEqual(Array.from({ length: 1_000 }, (_, at) => `a${at + 1}`));
});

test("during a burst a request of another client is handled within two turns", () => {
  const scene = new Scene();
  const bursts = ["a", "b", "c"].map((name) => scene.connect(name));
  for (const { connection } of bursts) connection.link.data(requests(1_000));
  scene.turn();
  const other = scene.connect("other ");
  other.connection.link.data(requests(1));
  // Each connection that waits already handles sixteen frames before this one.
  const handled = [...scene.turn().handled, ...scene.turn().handled];
  expect(handled).toContain("other 1");
  for (const name of ["a", "b"]) expect(handled.some((line) => line.startsWith(name))).toBe(true);
  while (bursts.some(({ socket }) => socket.isPaused)) scene.turn();
  expect(scene.handled).toHaveLength(3_001);
});

/** Answers `count` requests. */
function reply(connection: Connection, count: number, bytes = 1): void {
  for (let id = 0; id < count; id++) {
    connection.begin(frameKind.reply, 1, id)!.raw(new Uint8Array(bytes));
    connection.end();
  }
}

test("input of a connection with many open requests waits for replies, and input of other connections does not", () => {
  const scene = new Scene();
  const [a, b] = [scene.connect("a"), scene.connect("b")];
  scene.openRequestsMax = 100;
  a.connection.link.data(requests(1_000));
  for (let turn = 0; turn < 5; turn++) scene.turn();
  // The limit is checked only after every few requests.
  expect(a.connection.openRequests).toBeWithin(100, 120);
  expect(a.socket.isPaused).toBe(true);
  b.connection.link.data(requests(1));
  scene.turn();
  expect(scene.handled.at(-1)).toBe("b1");
  // The limit for open requests becomes smaller while the node is busy, and then grows back.
  scene.openRequestsMax = 10;
  reply(a.connection, a.connection.openRequests - 6);
  expect(scene.turn().handled).toEqual([]);
  reply(a.connection, 1);
  expect(scene.turn().handled.length).toBeWithin(1, 20);
  scene.openRequestsMax = 100;
  while (a.connection.openRequests > 0) {
    reply(a.connection, 1);
    scene.turn();
  }
  expect(a.socket.isPaused).toBe(false);
  expect(scene.handled).toHaveLength(1_001);
});

test("requests of a client that does not read its replies wait until it has read them", () => {
  const scene = new Scene();
  const { connection, socket } = scene.connect("a");
  socket.room = 2_000_000;
  connection.link.data(requests(20));
  reply(connection, 1, 2_000_000);
  expect(connection.isBacklogged()).toBe(false);
  reply(connection, 1, 900_000);
  connection.link.data(requests(20));
  expect(scene.handled).toHaveLength(40);
  reply(connection, 1, 900_000);
  expect(connection.isBacklogged()).toBe(true);
  for (let count = 0; count < 20; count++) connection.link.data(requests(1));
  connection.link.ended();
  for (let turn = 0; turn < 5; turn++) expect(scene.turn().handled).toEqual([]);
  expect(socket.isPaused).toBe(true);
  socket.room = 100_000;
  connection.link.drain();
  expect(scene.turn().handled).toEqual([]);
  socket.room = 1_000_000;
  connection.link.drain();
  expect(scene.handled.at(-1)).toBe("a has room");
  expect([scene.turn().handled.length, socket.isPaused]).toEqual([20, false]);
  // The client has ended its side meanwhile. So the connection closes after the last reply.
  socket.room = 10_000_000;
  reply(connection, connection.openRequests);
  expect(connection.isOpen).toBe(false);
});

test("a connection that closes drops the requests that were waiting, and ends in good order", () => {
  const scene = new Scene();
  const { connection, socket } = scene.connect("a");
  socket.room = 0;
  connection.link.data(requests(1));
  reply(connection, 1, 2_000_000);
  for (let count = 0; count < 20; count++) connection.link.data(requests(1));
  expect([connection.isBacklogged(), socket.isPaused]).toEqual([true, true]);
  connection.close("the node is stopping");
  socket.room = 10_000_000;
  connection.link.drain();
  scene.turn();
  expect(socket.isPaused).toBe(false);
  expect(scene.handled).toEqual(["a1"]);
});

test("a socket is paused when many chunks or bytes wait, and not for a few small requests", () => {
  const scene = new Scene();
  const { connection, socket } = scene.connect("a");
  const other = scene.connect("b");
  scene.openRequestsMax = 1;
  for (const each of [connection, other.connection]) each.link.data(requests(1));
  for (let piece = 1; piece < unreadChunksMax; piece++) connection.link.data(requests(1));
  expect(socket.isPaused).toBe(false);
  connection.link.data(requests(1));
  expect(socket.isPaused).toBe(true);
  other.connection.link.data(requests(500));
  expect(other.socket.isPaused).toBe(false);
  other.connection.link.data(requests(100));
  expect(other.socket.isPaused).toBe(true);
  scene.openRequestsMax = 1_000_000;
  for (const each of [connection, other.connection]) reply(each, 1);
  for (let turn = 0; turn < 40; turn++) scene.turn();
  expect([socket.isPaused, other.socket.isPaused]).toEqual([false, false]);
  expect(scene.handled).toHaveLength(unreadChunksMax + 602);
});

test("one turn reads a limited number of bytes of large requests", () => {
  const scene = new Scene(1_000_000);
  const { connection } = scene.connect("a");
  const output = new ByteWriter();
  const start = beginFrame(output, frameKind.request, 1, 1);
  output.raw(new Uint8Array(900_000));
  endFrame(output, start);
  const large = output.take();
  for (let count = 0; count < 5; count++) connection.link.data(large.slice());
  expect(scene.handled.length).toBe(2);
  for (let turn = 0; turn < 2; turn++) scene.turn();
  expect(scene.handled.length).toBeGreaterThan(3);
  for (let turn = 0; turn < 5; turn++) scene.turn();
  expect(scene.handled.length).toBe(5);
});

test("an end is handled after the requests before it, and a terminated connection handles no more requests", () => {
  const scene = new Scene();
  const ending = scene.connect("a");
  const cut = scene.connect("b");
  ending.connection.link.data(requests(500));
  cut.connection.link.data(requests(500));
  ending.connection.link.ended();
  cut.connection.terminate({ cause: "lost", text: "enough" });
  for (let turn = 0; turn < 40; turn++) scene.turn();
  expect(scene.handled.filter((line) => line.startsWith("a"))).toHaveLength(500);
  expect(scene.handled.filter((line) => line.startsWith("b"))).toEqual(["b closed"]);
});

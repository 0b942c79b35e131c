import { expect, test } from "bun:test";
import type { Socket } from "../../../src/env/net/net.ts";
import { Prng } from "../../../src/env/prng.ts";
import { type Bytes, concatBytes, emptyBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteLink, type Closing, type LinkOwner } from "../../../src/rpc/byte-link.ts";
import { Account } from "../../../src/rpc/memory/ledger.ts";
import { ReadBudget } from "../../../src/rpc/read-budget.ts";
import { ManualClock, MemoryNet, type MemorySocket } from "../../support/simulated/memory-net.ts";

// These tests run a byte link with a protocol of lines. Each line is a request, and its answer is the line in capitals.

const seed = Number(process.env["SEED"] ?? 20261218);
const lineEnd = 10;

class LineServer implements LinkOwner {
  readonly link: ByteLink;
  readonly lines: string[] = [];
  readonly closings: Closing[] = [];
  /** Lines that were read and not answered. */
  readonly waiting: string[] = [];
  #partial: Bytes = emptyBytes;

  constructor(clock: ManualClock, socket: Socket) {
    this.link = new ByteLink(clock, socket, this, { side: "accepted", halfOpenMs: 1000, closeGraceMs: 500 });
  }

  get heldBytes(): number {
    return this.#partial.length;
  }

  read(bytes: Bytes): Bytes {
    let start = 0;
    for (let end = bytes.indexOf(lineEnd); end >= 0; end = bytes.indexOf(lineEnd, start)) {
      const line = fromUtf8(concatBytes([this.#partial, bytes.subarray(start, end)]));
      this.#partial = emptyBytes;
      start = end + 1;
      this.link.requestArrived();
      this.lines.push(line);
      this.waiting.push(line);
      if (!this.link.mayReadOn()) return bytes.subarray(start);
    }
    this.#partial = concatBytes([this.#partial, bytes.subarray(start)]);
    return emptyBytes;
  }

  answer(count = this.waiting.length): void {
    for (const line of this.waiting.splice(0, count)) {
      this.link.begin()?.raw(toUtf8(`${line.toUpperCase()}\n`));
      if (this.link.messageStart >= 0) this.link.end(true);
    }
    this.link.flush();
  }

  closed(closing: Closing): void {
    this.closings.push(closing);
  }
}

/** A server with one connection, and the raw socket of its client. */
function connect(openRequestsMax?: number) {
  const clock = new ManualClock();
  const net = new MemoryNet(clock, new Prng(seed));
  const turns = new ReadBudget(clock, {
    ms: 4,
    bytesMax: 1_000_000,
    ...(openRequestsMax !== undefined && { openRequestsMax: () => openRequestsMax }),
  });
  let server: LineServer | undefined;
  const { port } = net.listen("memory", 0, (socket) => {
    server = new LineServer(clock, socket);
    server.link.countIn(new Account("clients", 1_000_000_000), turns);
    return server.link;
  });
  const client = { received: "", isClosed: false };
  const sockets: Socket[] = [];
  const opened = (socket: Socket) => {
    sockets.push(socket);
    return {
      data(bytes: Bytes) {
        client.received += fromUtf8(bytes);
      },
      drain() {},
      ended: () => socket.shutdown(),
      closed() {
        client.isClosed = true;
      },
    };
  };
  net.connect("memory", port, opened, () => {});
  clock.run(2);
  return { clock, client, server: server!, socket: sockets[0] as MemorySocket };
}

/** Sends the whole text, in several writes when the socket takes only a part. */
function send(clock: ManualClock, socket: MemorySocket, text: string): void {
  for (let bytes = toUtf8(text); bytes.length > 0; clock.run(1)) bytes = bytes.subarray(socket.write(bytes));
}

test("a protocol of lines works on a byte link, and its answers of a turn leave in one write", () => {
  const { clock, client, server, socket } = connect();
  const far = socket.peer!;
  send(clock, socket, "one\ntwo\nthr");
  clock.run(50);
  expect(server.lines).toEqual(["one", "two"]);
  const writesBefore = far.writeCount;
  server.answer();
  expect(far.writeCount).toBe(writesBefore + 1);
  send(clock, socket, "ee\n");
  clock.run(50);
  server.answer();
  clock.run(50);
  expect(client.received).toBe("ONE\nTWO\nTHREE\n");
});

test("requests that wait for their turn are answered after the client has ended its side", () => {
  const { clock, client, server, socket } = connect(2);
  const lines = Array.from({ length: 9 }, (_, at) => `line ${at}`);
  send(clock, socket, `${lines.join("\n")}\n`);
  socket.shutdown();
  clock.run(50);
  expect(server.lines.length).toBeLessThan(9);
  for (let turn = 0; turn < 20; turn++) {
    server.answer();
    clock.run(50);
  }
  expect(client.received).toBe(`${lines.join("\n").toUpperCase()}\n`);
  expect(server.closings).toEqual([{ cause: "ended", text: "the other side has ended" }]);
});

test("a link that closes while requests wait for answers reads the rest, and ends in good order", () => {
  const { clock, client, server, socket } = connect(2);
  // The link pauses its socket because more chunks arrive than it reads ahead.
  for (let count = 0; count < 20; count++) {
    send(clock, socket, "a request\n");
    clock.run(2);
  }
  expect(socket.isRead).toBe(false);
  server.link.close({ cause: "closed", text: "the node is stopping" });
  clock.run(100);
  expect([client.isClosed, server.closings]).toEqual([
    true,
    [{ cause: "closed", text: "the node is stopping" }],
  ]);
});

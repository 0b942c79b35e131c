import { afterEach, expect, test } from "bun:test";
import { concatBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";
import { ClientEnd } from "../../../src/rpc/client-end.ts";
import { beginFrame, endFrame, FrameParser, frameKind } from "../../../src/rpc/frame.ts";
import { decodeHelloReply, encodeHello, type Hello, makeHello } from "../../../src/rpc/hello.ts";
import type { ListenerOptions } from "../../../src/rpc/listener.ts";
import { method } from "../../../src/rpc/method.ts";
import {
  collectAfterMs,
  collections,
  frameBodyBytesMax,
  memberBytesMax,
} from "../../../src/rpc/wire-limits.ts";
import { HeldClock } from "../../support/simulated/memory-net.ts";
import { hangMs, until } from "../../support/wait.ts";
import { clientHello, EchoService, env, peerHello } from "./echo-service.ts";

const services: EchoService[] = [];
const ends: ClientEnd[] = [];
const raws: { terminate(): void }[] = [];

afterEach(async () => {
  for (const raw of raws.splice(0)) raw.terminate();
  await Promise.all(ends.splice(0).map((end) => end.close()));
  await Promise.all(services.splice(0).map((service) => service.listener.close()));
});

function serve(options: Partial<ListenerOptions> = {}, on = env): EchoService {
  const service = new EchoService(options, on);
  services.push(service);
  return service;
}

function client(service: EchoService): ClientEnd {
  const end = new ClientEnd(env, service.address, clientHello);
  ends.push(end);
  return end;
}

/** A connection without a hello, which can send any bytes. */
async function rawConnection(service: EchoService) {
  const seen = { bytes: new Uint8Array(0), isClosed: false };
  const socket = await Bun.connect({
    hostname: "127.0.0.1",
    port: service.address.port,
    socket: {
      data(_, bytes) {
        seen.bytes = concatBytes([seen.bytes, bytes]) as typeof seen.bytes;
      },
      close() {
        seen.isClosed = true;
      },
    },
  });
  raws.push(socket);
  return { socket, seen };
}

function frame(
  kind: 1 | 2 | 3 | 4 | 5,
  number: number,
  id: number,
  write: (body: ByteWriter) => void,
): Uint8Array {
  const output = new ByteWriter();
  const start = beginFrame(output, kind, number, id);
  write(output);
  endFrame(output, start);
  return output.copy();
}

const helloFrame = (hello: Hello) => frame(frameKind.hello, 0, 0, (body) => encodeHello(body, hello));

function answerTo(bytes: Uint8Array) {
  const parser = new FrameParser(4096);
  parser.feed(bytes);
  return decodeHelloReply(parser.next()!.reader());
}

async function expectHealthy(end: ClientEnd): Promise<void> {
  const result = await end.call(method.get, (body) => body.raw(toUtf8("well")), 2000);
  expect(result.ok).toBe(true);
}

test.each([
  [
    "HTTP",
    toUtf8("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
    /: a frame claims 542393671 bytes, at most 4096 are allowed$/,
  ],
  ["zeros", new Uint8Array(100), /: a frame of 0 bytes fails its checksum$/],
  ["a request without a hello", frame(frameKind.request, 1, 1, () => {}), /: the first frame is no hello$/],
  [
    "a hello that is too large",
    frame(frameKind.hello, 0, 0, (body) => body.skip(5000)),
    /: a frame claims 5000 bytes/,
  ],
  [
    "a hello of garbage",
    frame(frameKind.hello, 0, 0, (body) => body.skip(24)),
    /: the hello does not start with KVRF$/,
  ],
  [
    "a hello cut short",
    frame(frameKind.hello, 0, 0, (body) => body.u32(0x4652564b)),
    /: a record ends early/,
  ],
] as const)("%s instead of a hello closes the connection with one log line", async (_, bytes, line) => {
  const service = serve();
  const end = client(service);
  await expectHealthy(end);
  const { socket, seen } = await rawConnection(service);
  socket.write(bytes);
  await until("the connection is cut off", () => seen.isClosed);
  expect(service.lines).toHaveLength(1);
  expect(service.lines[0]).toMatch(/^Closed the connection from 127\.0\.0\.1:\d+: /);
  expect(service.lines[0]).toMatch(line);
  expect(seen.bytes).toHaveLength(0);
  expect(service.closings).toEqual([]);
  await expectHealthy(end);
});

test.each([
  ["garbage", new Uint8Array(64).fill(0xab), /: a frame claims/],
  [
    "a frame over the limit",
    (() => {
      const header = new ByteWriter();
      header.u32(frameBodyBytesMax + 1);
      header.skip(12);
      return header.copy();
    })(),
    /: a frame claims 25165825 bytes, at most 25165824 are allowed$/,
  ],
  [
    "a corrupt frame",
    (() => {
      const bytes = frame(frameKind.request, 1, 1, (body) => body.raw(toUtf8("hello")));
      bytes[18]! ^= 4;
      return bytes;
    })(),
    /: a frame of 5 bytes fails its checksum$/,
  ],
  [
    "an argument that cannot be read",
    frame(frameKind.request, method.status, 1, (body) => body.u8(1)),
    /: KVServer.Status cannot be read: a record ends early/,
  ],
] as const)("%s after the hello closes the connection with one log line", async (_, bytes, line) => {
  const service = serve();
  const end = client(service);
  await expectHealthy(end);
  const { socket, seen } = await rawConnection(service);
  socket.write(concatBytes([helloFrame(clientHello), bytes]));
  await until("the connection is cut off", () => service.closings.length === 1 && seen.isClosed);
  expect(service.lines).toHaveLength(1);
  expect(service.lines[0]).toMatch(line);
  expect(service.closings[0]!.cause).toBe("protocol");
  await expectHealthy(end);
});

test("an end inside a frame is logged, and an end between frames is not", async () => {
  const service = serve();
  const { socket } = await rawConnection(service);
  socket.write(
    concatBytes([helloFrame(clientHello), frame(frameKind.request, 1, 1, () => {}).subarray(0, 9)]),
  );
  await until("the hello has arrived", () => service.hellos.length === 1);
  socket.shutdown(); // `end` would reset the connection while the answer is unread.
  await until("the connection is gone", () => service.closings.length === 1);
  expect(service.lines).toEqual([expect.stringMatching(/: the other side ended 9 bytes into a frame$/)]);

  const polite = await rawConnection(service);
  polite.socket.write(helloFrame(clientHello));
  await until("the hello has arrived", () => service.hellos.length === 2);
  polite.socket.shutdown();
  await until("the connection is gone", () => service.closings.length === 2);
  const silent = await rawConnection(service);
  silent.socket.shutdown();
  await until("all are gone", () => service.listener.connectionCount === 0);
  expect(service.lines).toHaveLength(1);
});

test("a connection without a hello in time is cut off with one log line", async () => {
  const clock = new HeldClock();
  const service = serve({ helloTimeoutMs: 50 }, { ...env, clock });
  const { seen } = await rawConnection(service);
  const slow = await rawConnection(service);
  slow.socket.write(helloFrame(clientHello).subarray(0, 20));
  const inTime = client(service);
  await expectHealthy(inTime);
  clock.run(50);
  await until("both are cut off", () => seen.isClosed && slow.seen.isClosed);
  // Both connections were closed for the same reason, which is logged once.
  expect(service.lines).toEqual([expect.stringMatching(/: no hello came within 50 ms$/)]);
  clock.run(60);
  await expectHealthy(inTime);
});

test("the garbage collector runs after a connection was cut off for its memory", async () => {
  const clock = new HeldClock();
  let count = 0;
  const service = serve({ clientBytesMax: 100_000, collect: () => count++ }, { ...env, clock });
  await client(service).call(method.put, (body) => body.skip(4_000_000), hangMs);
  clock.run(10 * collectAfterMs);
  expect(count).toBe(collections);
});

test("another version is refused with both version ranges, without a call of the owner", async () => {
  const service = serve();
  const { socket, seen } = await rawConnection(service);
  socket.write(helloFrame({ ...peerHello, versionMin: 2, versionMax: 3 }));
  await until("the connection is closed", () => seen.isClosed);
  const reply = answerTo(seen.bytes);
  expect(reply.code).toBe("version");
  expect(reply.text).toBe(
    "this node speaks protocol versions 1 to 1, the other side 2 to 3; upgrade the older one",
  );
  expect(service.hellos).toEqual([]);
  expect(service.lines).toEqual([
    expect.stringMatching(/^Refused the connection from 127.0.0.1:\d+: this node speaks/),
  ]);
});

test("the refusal of the owner arrives completely, with one log line", async () => {
  const service = serve();
  service.greeting = { ...service.greeting, refusal: { code: "cluster", text: "another cluster" } };
  const { socket, seen } = await rawConnection(service);
  socket.write(concatBytes([helloFrame(peerHello), frame(frameKind.request, 1, 1, () => {})]));
  await until("the connection is closed", () => seen.isClosed);
  const reply = answerTo(seen.bytes);
  expect([reply.code, reply.text, reply.version]).toEqual(["cluster", "another cluster", 0]);
  expect(service.lines).toEqual([expect.stringMatching(/: another cluster$/)]);
  expect(service.requestCount).toBe(0);
  expect(service.closings).toEqual([]);
});

test("a listener refuses roles that its port is not for", async () => {
  const service = serve({ roles: ["peer"] });
  const result = await client(service).call(method.get, () => {}, 2000);
  expect(result.ok ? "" : result.text).toEndWith(
    "this port is for members of the cluster only, not for clients",
  );
  const peer = new ClientEnd(env, service.address, peerHello);
  ends.push(peer);
  await expectHealthy(peer);
});

test("clients beyond the limit are refused with the reason, and peers can still connect", async () => {
  const service = serve({ clientConnectionsMax: () => 2, connectionsMax: () => 4 });
  const [first, second, third] = [client(service), client(service), client(service)];
  await expectHealthy(first!);
  await expectHealthy(second!);
  const refused = await third!.call(method.get, () => {}, 2000);
  expect(refused.ok ? "" : refused.text).toEndWith(
    "2 clients are connected, which is the most; try another node or later",
  );
  const peer = new ClientEnd(env, service.address, peerHello);
  ends.push(peer);
  await expectHealthy(peer);
  // The number of connections is at its limit. Only connections without a hello are dropped, the oldest first.
  const raw: Awaited<ReturnType<typeof rawConnection>>[] = [];
  for (let count = 0; count < 4; count++) raw.push(await rawConnection(service));
  await until("all but the newest are dropped", () => raw.filter(({ seen }) => seen.isClosed).length === 3);
  expect(raw.at(-1)!.seen.isClosed).toBe(false);
  expect(service.lines.filter((line) => line.startsWith("Dropped"))).toHaveLength(1);
  await expectHealthy(peer);
  await expectHealthy(second!);
  raw.at(-1)!.socket.terminate();
  await first!.close();
  await expectHealthy(third!);
});

test("a flood of silent connections closes no accepted connection, and a new peer can still connect", async () => {
  const service = serve({ clientConnectionsMax: () => 2, connectionsMax: () => 6 });
  const idle = client(service);
  await expectHealthy(idle);
  let lost = 0;
  const silent = await Promise.all(Array.from({ length: 60 }, () => rawConnection(service)));
  const peer = new ClientEnd(env, service.address, peerHello, { onLost: () => lost++ });
  ends.push(peer);
  await expectHealthy(peer);
  await until("most are dropped", () => silent.filter(({ seen }) => seen.isClosed).length >= 55);
  expect(service.listener.connectionCount).toBeLessThanOrEqual(6);
  expect(service.closings).toEqual([]);
  await expectHealthy(idle);
  expect(lost).toBe(0);
});

test("a flood of invalid connections writes a limited number of log lines", async () => {
  const service = serve();
  for (let count = 0; count < 260; count++) {
    const { socket, seen } = await rawConnection(service);
    const garbage = new Uint8Array(32).fill(0xff);
    garbage[0] = count; // Each connection claims another length, so that each log line would be different.
    socket.write(garbage);
    await until("the connection is closed", () => seen.isClosed);
  }
  expect(service.lines).toHaveLength(200);
  expect(service.lines.at(-1)).toEndWith("more lines like this are left out for up to 10000 ms");
});

test("repeated refusals for the same reason write one log line", async () => {
  const service = serve();
  for (let count = 0; count < 5; count++) {
    const { socket, seen } = await rawConnection(service);
    socket.write(helloFrame({ ...clientHello, versionMin: 99, versionMax: 99 }));
    await until("the connection is closed", () => seen.isClosed);
  }
  expect(service.lines).toEqual([expect.stringContaining("the other side 99 to 99; upgrade the older one")]);
});

test("repeated refusals of peers because of a limit write one log line", async () => {
  const service = serve();
  const text = "16 servers ask for it already";
  service.greeting = { ...service.greeting, refusal: { code: "busy", text } };
  for (let count = 0; count < 5; count++) {
    const { socket, seen } = await rawConnection(service);
    socket.write(helloFrame(peerHello));
    await until("the connection is closed", () => seen.isClosed);
  }
  expect(service.lines).toEqual([expect.stringMatching(/: 16 servers ask for it already$/)]);
});

test("a client that never reads is cut off with one log line, and other clients are served", async () => {
  const service = serve({ outputBytesMax: 4 * 1024 * 1024 });
  const end = client(service);
  await expectHealthy(end);
  const { socket } = await rawConnection(service);
  socket.write(helloFrame(clientHello));
  await until("the hello has arrived", () => service.hellos.length === 2);
  socket.pause();
  const request = frame(frameKind.request, method.status, 1, (body) => body.u32(1024 * 1024));
  for (let count = 0; count < 100 && service.closings.length === 0; count++) {
    socket.write(request);
    await expectHealthy(end);
  }
  expect(service.closings.map((closing) => closing.cause)).toEqual(["full"]);
  expect(service.lines).toEqual([
    expect.stringMatching(/^Closed the connection from .*: \d+ bytes wait to be read$/),
  ]);
});

test("a close delivers a queue of 8 MiB to a client that reads slowly", async () => {
  const service = serve();
  const { socket, seen } = await rawConnection(service);
  const size = 8 * 1024 * 1024;
  socket.write(helloFrame(clientHello));
  await until("the hello has arrived", () => service.hellos.length === 1);
  socket.pause();
  socket.write(frame(frameKind.request, method.status, 1, (body) => body.u32(size)));
  await until("the request has arrived", () => service.requestCount === 1);
  // This request gets no reply. If the listener left it unread, its close would reset the connection.
  socket.write(frame(frameKind.request, method.put, 2, (body) => body.skip(1000)));
  await Bun.sleep(10);
  const closed = service.listener.close();
  await Bun.sleep(30);
  socket.resume();
  await until("the connection is closed", () => seen.isClosed);
  await closed;
  const parser = new FrameParser(frameBodyBytesMax);
  parser.feed(seen.bytes);
  parser.next();
  expect(parser.next()?.body().length).toBe(size);
  expect(service.closings.map((closing) => closing.cause)).toEqual(["closed"]);
});

test("the owner gets frames of an accepted connection", async () => {
  const service = serve();
  let name: string | undefined;
  service.onRequest = () => {
    name = "asked";
  };
  await expectHealthy(client(service));
  expect(name).toBe("asked");
  expect(service.listener.connectionCount).toBe(1);
});

test("requests in the same packet as the hello are served", async () => {
  const service = serve();
  const { socket, seen } = await rawConnection(service);
  const hello = helloFrame(makeHello({ ...clientHello }));
  socket.write(
    concatBytes([
      hello,
      frame(1, method.get, 1, (body) => body.raw(toUtf8("a"))),
      frame(1, method.get, 2, (body) => body.raw(toUtf8("b"))),
    ]),
  );
  await until("the requests have arrived", () => service.requestCount === 2);
  await until("the replies have arrived", () => seen.bytes.length > 100);
  const parser = new FrameParser(4096);
  parser.feed(seen.bytes);
  expect(decodeHelloReply(new ByteReader(parser.next()!.body())).code).toBe("accepted");
  expect([parser.next()!.requestId, parser.next()!.requestId]).toEqual([1, 2]);
});

test("closeWhere closes connections of peers after their queues are sent, and leaves other connections open", async () => {
  const service = serve();
  const [leaver, stayer] = [new ClientEnd(env, service.address, peerHello), client(service)];
  ends.push(leaver);
  const quiet = await rawConnection(service);
  await Promise.all([expectHealthy(leaver), expectHealthy(stayer)]);
  const asked: string[] = [];
  service.onRequest = () =>
    env.clock.soon(() =>
      service.listener.closeWhere(
        "peer",
        (connection) => {
          asked.push(connection.hello!.nodeId);
          return connection.hello!.nodeId === peerHello.nodeId;
        },
        "the node was removed",
      ),
    );
  // The reply was written before the close, so it is sent.
  const result = await leaver.call(method.get, (body) => body.raw(toUtf8("last")), 2000);
  expect(result.ok).toBe(true);
  await until("the connection is gone", () => service.closings.length === 1);
  expect(service.closings[0]).toEqual({ cause: "closed", text: "the node was removed" });
  expect(asked).toEqual([peerHello.nodeId]);
  service.onRequest = undefined;
  await expectHealthy(stayer);
  expect(quiet.seen.isClosed).toBe(false);
  expect(service.closings).toHaveLength(1);
});

test("the owner gets no frames of a connection after closeWhere", async () => {
  const service = serve();
  const end = new ClientEnd(env, service.address, peerHello);
  ends.push(end);
  await expectHealthy(end);
  for (let number = 0; number < 10; number++) end.send(method.heartbeat, (body) => body.u32(number));
  end.flush();
  service.listener.closeWhere("peer", () => true, "a test");
  await until("the connection is gone", () => service.closings.length === 1);
  expect(service.messages).toEqual([]);
});

test("unfinished frames of members have a limit of their own, and do not count for clients", async () => {
  const service = serve({ clientBytesMax: 1024 * 1024 });
  service.greeting = { ...service.greeting, isMember: true };
  const part = frame(frameKind.request, method.put, 1, (body) => body.skip(frameBodyBytesMax)).subarray(
    0,
    -1,
  );
  for (
    let sent = 0;
    sent < 2 * memberBytesMax && !service.lines.join().includes("hold more");
    sent += part.length
  ) {
    const { socket, seen } = await rawConnection(service);
    socket.write(helloFrame(peerHello));
    for (let at = 0; at < part.length && !seen.isClosed; await Bun.sleep(0))
      at += Math.max(0, socket.write(part.subarray(at)));
  }
  expect(service.lines.join()).toContain(`members hold more than ${memberBytesMax} bytes together`);
}, 120_000);

import { expect, test } from "bun:test";
import { errorBlockOf } from "../../../../src/protocols/etcd/transport/grpc-stream.ts";
import { encodeHeaders, HpackDecoder } from "../../../../src/protocols/http2/hpack.ts";
import { streamsMax } from "../../../../src/protocols/http2/session.ts";
import {
  CONTINUATION,
  credit,
  DATA,
  dataOf,
  frame,
  GOAWAY,
  greeting,
  HEADERS,
  PING,
  PRIORITY,
  RESET,
  requestBlock,
  setting,
  u32,
  WINDOW,
} from "../../../support/http2-frames.ts";
import { EchoServer } from "./echo-server.ts";

const block = requestBlock("/");
const open = (id, flags = 4) => frame(HEADERS, flags, id, block);
const body = (id, count) => Array(count).fill(frame(DATA, 0, id, Buffer.alloc(16_384)));
const ping = frame(PING, 0, 0, Buffer.alloc(8));
const only = (frames, wanted) => frames.filter(({ type }) => type === wanted);
const resetsOf = (frames) =>
  only(frames, RESET).map(({ stream, payload }) => [stream, payload.readUInt32BE()]);

function greeted() {
  const server = new EchoServer();
  server.exchange(greeting);
  return server;
}

test("HPACK decodes the requests of RFC 7541, appendix C.4", () => {
  const decoder = new HpackDecoder();
  const decode = (hex) =>
    decoder.decode(Buffer.from(hex, "hex"), 0, hex.length / 2).map(({ name, value }) => `${name} ${value}`);
  const host = ":authority www.example.com";
  expect(decode("828684418cf1e3c2e5f23a6ba0ab90f4ff")).toEqual([
    ":method GET",
    ":scheme http",
    ":path /",
    host,
  ]);
  expect(decode("828684be5886a8eb10649cbf").slice(3)).toEqual([host, "cache-control no-cache"]);
  expect(decode("828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf").slice(2)).toEqual([
    ":path /index.html",
    host,
    "custom-key custom-value",
  ]);
  expect(decode("90bd")).toEqual(["accept-encoding gzip, deflate", "www-authenticate "]);
});

test.each([
  ["resets", 33_000, (id) => [open(id), frame(RESET, 0, id, u32(8))]],
  ["provoked resets", 33_000, (id) => [open(id), credit(id, 0)]],
  ["pings", 1100, () => [ping]],
  ["settings", 110, () => [setting(4, 1)]],
  ["empty data", 1100, (id) => [id === 1 ? open(1) : frame(DATA, 0, 1)]],
  ["priorities", 1100, (id) => [frame(PRIORITY, 0, id, Buffer.alloc(5))]],
  ["unknown frames", 1100, () => [frame(77, 0, 0)]],
  ["continuations", 70, (id) => [id === 1 ? open(1, 0) : frame(CONTINUATION, 0, 1)]],
])("a flood of %s ends the connection, and half as many do not", (_, count, framesOf) => {
  const server = greeted();
  const all = Array.from({ length: count }, (_, index) => framesOf(2 * index + 1)).flat();
  expect(only(server.exchange(all.splice(0, all.length / 2)), GOAWAY)).toEqual([]);
  expect(only(server.exchange(all), GOAWAY)[0].payload.readUInt32BE(4)).toBe(11);
  expect([server.session.isOver, server.openCount]).toEqual([true, 0]);
});

test("a frame ends where the next one was asked to begin, also when flow control divides a message", () => {
  const server = greeted();
  server.exchange(setting(4, 25), open(1));
  const { stream } = server.requests[0];
  for (const parts of [[4, 6], [], [10], [10], [20_000], [1]]) {
    stream.beginFrame();
    for (const length of parts) stream.write(Buffer.alloc(length));
  }
  const lengthsAfter = (...frames) =>
    only(server.exchange(frames), DATA).map(({ payload }) => payload.length);
  expect(lengthsAfter()).toEqual([10, 10, 5]);
  expect(lengthsAfter(credit(1, 30_000))).toEqual([5, 16_384, 3616, 1]);
});

test("a stream of small frames sends as many bytes in its turn as a stream of large ones", () => {
  const server = greeted();
  server.exchange(open(1), open(3));
  const [small, large] = server.requests.map(({ stream }) => stream);
  for (let count = 0; count < 32; count++) {
    small.beginFrame();
    small.write(Buffer.alloc(1024));
  }
  large.write(Buffer.alloc(2 * 16_384 - 1));
  const turns = [...Array(16).fill(1), 3];
  expect(only(server.exchange(), DATA).map(({ stream }) => stream)).toEqual([...turns, ...turns]);
});

test("time and responses give a client new pings", () => {
  const server = greeted();
  for (let id = 1; id < 6000; id += 2) server.exchange(open(id, 5), ping);
  for (; server.nowMs < 60_000; server.nowMs += 20) server.exchange(ping);
  expect(server.session.problem).toBeUndefined();
});

test("a header list that unpacks to megabytes gets 431, and the table stays right", () => {
  const server = greeted();
  const field = Buffer.of(0x40, 1, 97, 100, ...Buffer.alloc(100, 98));
  const [answer] = server.exchange(
    frame(HEADERS, 5, 1, Buffer.concat([block, field, Buffer.alloc(15_000, 0xbe)])),
  );
  expect(answer.payload.toString()).toContain("431");
  server.exchange(frame(HEADERS, 5, 3, Buffer.of(...block, 0xbe)));
  expect(server.requests.map(({ headers }) => headers.get("a"))).toEqual(["b".repeat(100)]);
});

test("a stream above the limit is refused", () => {
  const frames = greeted().exchange(
    Array.from({ length: streamsMax + 1 }, (_, index) => open(2 * index + 1)),
  );
  expect(resetsOf(frames)).toEqual([[2 * streamsMax + 1, 7]]);
});

test.each(["http://127.0.0.1:2379", "#initially=[a:1;b:2]"])("the authority %s is accepted", (authority) => {
  const server = greeted();
  server.exchange(frame(HEADERS, 5, 1, requestBlock("/", { ":authority": authority })));
  expect(server.requests).toHaveLength(1);
});

test("a paused stream gets no credit, and is reset beyond its window", () => {
  const server = greeted();
  server.exchange(open(1), open(3));
  for (const { stream } of server.requests) stream.pause();
  expect(only(server.exchange(body(1, 64), body(3, 64)), WINDOW).map(({ stream }) => stream)).toEqual([0, 0]);
  server.requests[1].stream.resume();
  expect(resetsOf(server.exchange(body(1, 2), body(3, 2)))).toEqual([[1, 3]]);
});

test("streams that wait for the connection's window take turns", () => {
  const server = greeted();
  server.exchange(setting(4, 1 << 20), open(1), body(1, 20));
  server.exchange(open(3), body(3, 20));
  const next = () => only(server.exchange(credit(0, 100)), DATA)[0].stream;
  expect([next(), next(), next(), next()]).toEqual([1, 3, 1, 3]);
});

test("a lowered setting makes a window negative", () => {
  const server = greeted();
  server.exchange(credit(0, 1 << 20), open(1), body(1, 8));
  expect(dataOf(server.exchange(setting(4, 65_000), credit(1, 500)), 1)).toHaveLength(0);
  expect(dataOf(server.exchange(credit(1, 500)), 1)).toHaveLength(465);
});

test("after GOAWAY, a request that was under way is served, and a later one refused", () => {
  const server = greeted();
  server.session.goAway();
  const [first, probe] = server.exchange();
  expect(first.payload.readUInt32BE()).toBe(2 ** 31 - 1);
  const frames = server.exchange(open(1), frame(PING, 1, 0, probe.payload), open(3));
  expect([only(frames, GOAWAY)[0].payload.readUInt32BE(), resetsOf(frames), server.session.isOver]).toEqual([
    1,
    [[3, 7]],
    false,
  ]);
  expect(dataOf(server.exchange(frame(DATA, 1, 1, Buffer.from("x"))), 1).toString()).toBe("x");
  expect(server.session.isOver).toBe(true);
});

test("a PRIORITY frame of the wrong length ends only its stream", () => {
  const wrong = (id) => frame(PRIORITY, 0, id, Buffer.alloc(4));
  // Stream 5 is idle, and nobody may reset such a stream.
  const frames = greeted().exchange(Buffer.concat([open(1), wrong(1), wrong(5), open(3), ping]));
  expect([resetsOf(frames), only(frames, GOAWAY), only(frames, PING).length]).toEqual([[[1, 6]], [], 1]);
});

test.each([
  [" a", [[1, 1]]],
  ["a ", [[1, 1]]],
  ["\ta", [[1, 1]]],
  ["a\t", [[1, 1]]],
  ["a \tb", []],
  ["", []],
])("a request with the field value %j gets the resets %j", (value, resets) => {
  const request = frame(HEADERS, 4, 1, requestBlock("/", { "x-echo": value }));
  expect(resetsOf(greeted().exchange(request))).toEqual(resets);
});

test("no field that the server sends has outer spaces, and the text of an error keeps them", () => {
  const fieldsOf = (block) => new HpackDecoder().decode(block, 0, block.length);
  expect(fieldsOf(encodeHeaders({ a: " b c\t" }))).toMatchObject([{ value: "b c" }]);
  for (const text of [" a b ", `${"a".repeat(1999)} is cut after a space`]) {
    const { value, isValid } = fieldsOf(errorBlockOf({ code: 3, message: text }, false))[1];
    expect([value.trim(), isValid, decodeURIComponent(value)]).toEqual([value, true, text.slice(0, 2000)]);
  }
});

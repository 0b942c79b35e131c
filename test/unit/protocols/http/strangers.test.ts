import { expect, test } from "bun:test";
import { IterationBudget } from "../../../../src/protocols/http1/iteration-budget.ts";
import { parseRequestHead } from "../../../../src/protocols/http1/request-head.ts";
import { HttpWorld } from "./http-world.ts";

// Goal: wrong, slow and many clients get a clear end, and cost neither unbounded memory nor the health checks.

const world = await HttpWorld.start(1, { connections: 16 }, { valueBytes: 300_000, clientBytes: 1_500_000 });
const put = "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n";
const chunked = `${put}Transfer-Encoding: chunked\r\n`;
const get = "GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n";
const large = "x".repeat(300_000);

test("requests in a row are answered in order, also with chunks and after the client has ended its side", async () => {
  const raw = await world.connect(`${chunked}Expect: 100-continue\r\n\r\n`).has("100 Continue");
  raw.write(`2;a=b\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n\r\n${get}`);
  raw.socket!.shutdown();
  expect((await raw.end()).received).toMatch(/201 Created.*200 OK.*\r\n\r\nhello$/s);
  expect((await world.connect("GET /livez HTTP/1.0\r\n\r\n").end()).body).toBe("ok\n");
});

test.each([
  ["two lengths", 400, `${put}Content-Length: 0\r\nContent-Length: 0\r\n\r\n`],
  ["a length and chunks", 400, `${chunked}Content-Length: 5\r\n\r\n0\r\n\r\n`],
  ["a length with a sign", 400, `${put}Content-Length: +0\r\n\r\n`],
  ["a blank before a colon", 400, `${put}Content-Length : 0\r\n\r\n`],
  ["a folded header", 400, `${put}A: b\r\n c\r\n\r\n`],
  ["a bare line feed", 400, `${put}A: b\nContent-Length: 0\r\n\r\n`],
  ["another coding", 400, `${put}Transfer-Encoding: \xa0chunked\r\n\r\n0\r\n\r\n`],
  ["a chunk that is too long", 400, `${chunked}\r\n1\r\nab\r\n0\r\n\r\n`],
  ["a huge chunk", 413, `${chunked}\r\nffffffff\r\n`],
  ["a compressed body", 400, `${put}Content-Encoding: gzip\r\n\r\n`],
  ["a part of a value", 400, `${put}Content-Range: bytes 5-9/10\r\n\r\n`],
  ["no host", 400, "GET /livez HTTP/1.1\r\n\r\n"],
  ["TLS", 400, "\x16\x03\x01"],
  ["a huge head", 431, `${put}A: ${large}`],
  ["too many headers", 431, `${put}${"A: b\r\n".repeat(100)}\r\n`],
  ["a body that is not read", 403, `${put}Origin: null\r\nContent-Length: ${get.length}\r\n\r\n`],
])("a request with %s gets %d, and nothing after it runs", async (_, status, text) => {
  const raw = await world.connect(text + get).end();
  expect(raw.received.match(/^HTTP\/1.1 \d+/gm)).toEqual([`HTTP/1.1 ${status}`]);
});

test("half a value is never stored", async () => {
  const raw = world.send("PUT /v1/kv/half", { body: "abc", headers: { "Content-Length": "6" } });
  await world.run(20);
  raw.socket!.shutdown();
  await raw.end();
  expect(await world.statusOf("GET /v1/kv/half")).toBe(404);
});

test("clients that trickle, idle or do not read are closed, but a steady upload and a quiet stream are not", async () => {
  await world.ask("PUT /v1/kv/a", { body: large });
  const slow = [world.connect(`${put}A: `), world.connect(`${put}Content-Length: 100\r\n\r\n`)];
  const [silent, idle] = [
    world.connect(),
    world.send("GET /livez", { headers: { Connection: "keep-alive" } }),
  ];
  const steady = world.send("PUT /v1/kv/b", { headers: { "Content-Length": "120000" } });
  const [stream, deaf] = [world.send("GET /v1/watch?key=quiet"), await world.send("GET /v1/kv/a").deaf()];
  for (let second = 0; second < 12; second++) {
    for (const each of slow) each.write("x");
    steady.write("x".repeat(10_000));
    await world.skip(1);
  }
  expect([...slow, silent, idle].map(({ isEnded }) => isEnded)).toEqual([true, true, true, false]);
  expect(steady.status).toBe(201);
  await world.skip(65);
  deaf.socket!.resume();
  expect((await deaf.end()).received.length).toBeLessThan(large.length);
  expect([idle.isEnded, stream.isEnded, stream.received.match(/event: progress/g)!.length]).toEqual([
    false,
    false,
    6,
  ]);
  await world.skip(225);
  expect([idle.isEnded, stream.isEnded]).toEqual([true, false]);
  stream.socket!.terminate();
  await world.run(20);
});

test("many silent connections and many streams leave room for a request", async () => {
  const streams = Array.from({ length: 16 }, () => world.send("GET /v1/watch"));
  for (const stream of streams) await stream.has("\r\n");
  expect(streams.map(({ status }) => status).sort()).toEqual([...Array(14).fill(200), 503, 503]);
  const all = [...streams, ...Array.from({ length: 100 }, () => world.connect("GET"))];
  await world.run(50);
  expect(all.filter(({ isEnded }) => !isEnded)).toHaveLength(16);
  expect(await world.statusOf("PUT /v1/kv/room")).toBe(201);
  for (const stream of streams) if (stream.status === 200) await stream.has('"room"');
  expect(world.httpLog.filter((line) => line.includes("16 connections are open"))).toHaveLength(1);
  for (const each of all) each.socket!.terminate();
});

test("a stream waits for a client that does not read, and then misses nothing", async () => {
  const stream = await (await world.send("GET /v1/watch?key=s").has("progress")).deaf();
  // These values are larger than the memory of all connections, so a server that queued them would close the stream.
  for (let n = 0; n < 20; n++) await world.ask("PUT /v1/kv/s", { body: large.slice(200_000) });
  stream.socket!.resume();
  await stream.has('"count":20');
  await world.run(20);
  expect(stream.events.map(({ count }) => count)).toEqual(Array.from({ length: 20 }, (_, n) => n + 1));
  stream.socket!.terminate();
});

test("a stream whose client is cut off for four minutes misses nothing, and ends after five", async () => {
  const open = async () => (await world.send("GET /v1/watch?key=cut").has("progress")).deaf();
  const [back, gone] = [await open(), await open()];
  for (let n = 0; n < 5; n++) await world.ask("PUT /v1/kv/cut", { body: large.slice(200_000) });
  await world.skip(240);
  back.socket!.resume();
  await back.has('"count":5');
  await world.skip(65);
  gone.socket!.resume();
  expect((await gone.end()).events.length).toBeLessThan(5);
  back.socket!.terminate();
});

test("idle connections and streams that nobody reads leave room for a request, at any age", async () => {
  const streams = Array.from({ length: 16 }, () => world.send("GET /v1/watch?key=deaf"));
  for (const stream of streams) await (await stream.has("\r\n")).deaf();
  for (let n = 0; n < 20; n++) await world.ask("PUT /v1/kv/deaf", { body: large.slice(290_000) });
  const idle = [];
  for (let minute = 0; minute < 3; minute++) {
    for (let n = 0; n < 16; n++) idle.push(await world.connect(get.replace("/a", "/none")).has("\r\n"));
    await world.skip(60);
    expect(await world.statusOf("PUT /v1/kv/deaf")).toBe(200);
  }
  for (const each of [...streams, ...idle]) each.socket!.terminate();
});

test("the server stops reading from a client that sends requests and reads no response", async () => {
  const raw = await world.connect(get.repeat(20_000)).deaf();
  await world.run(500);
  expect(raw.unsentBytes).toBeGreaterThan(500_000);
  raw.socket!.terminate();
});

test("unfinished bodies together cannot hold more than limits.clientBytes", async () => {
  const all = Array.from({ length: 10 }, () =>
    world.connect(`${put}Content-Length: 300000\r\n\r\n${large.slice(1)}`),
  );
  await world.run(1000);
  expect(all.filter(({ isEnded }) => !isEnded).length).toBeWithin(1, 6);
  expect(await world.statusOf("GET /readyz")).toBe(200);
});

test("steps beyond the time of a turn wait for later turns, in order, but a short step passes them", () => {
  const [done, iterationEnds]: [number[], (() => void)[]] = [[], []];
  const after = () => ({ cancel() {} });
  const turns = new IterationBudget({
    monotonicMs: () => done.length,
    wallMs: () => 0,
    after,
    soon: (run) => iterationEnds.push(run),
  });
  for (let n = 0; n < 5; n++) void turns.run(() => done.push(n));
  expect(done).toEqual([0, 1]);
  iterationEnds.shift()!();
  expect(done).toEqual([0, 1, 2, 3]);
  void turns.run(() => done.push(9), 100);
  expect(done).toEqual([0, 1, 2, 3, 9]);
});

test("a header loses the spaces and tabs around its value, and keeps the byte 0xA0", () => {
  expect(parseRequestHead(`${put}Name: \t\xa0a b\xa0 \t`).headers.get("name")).toBe("\xa0a b\xa0");
});

test("the number of log lines that were left out appears without a further connection", async () => {
  const world = await HttpWorld.start(1, { connections: 8 });
  for (let count = 0; count < 38; count++) world.connect();
  await world.skip(12);
  expect(world.httpLog.at(-1)).toMatch(/8 connections are open, which is the most \(and \d+ more\)$/);
});

test("a request whose lines end without a carriage return gets 400 at once", async () => {
  const world = await HttpWorld.start(1);
  const { status, received } = await world.connect("GET /version HTTP/1.1\nHost: localhost\n\n").end();
  expect([status, received]).toEqual([400, expect.stringContaining("CR LF")]);
});

import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { connect, constants } from "node:http2";
import { status } from "@grpc/grpc-js";
import { Prng } from "../../../src/env/prng.ts";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { messageAsJson } from "../../../src/etcd-format/wire/json.ts";
import { methodsByPath } from "../../../src/protocols/etcd/methods.ts";
import { frame, framed, greeting, requestBlock } from "../../support/http2-frames.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { Stranger } from "../../support/processes/stranger.ts";
import { sampleIn } from "../../support/simulated/scrape.ts";
import { until } from "../../support/wait.ts";
import { randomValue } from "../../unit/etcd-format/random-message.ts";
import { startWithHttp } from "../http-cluster.ts";
import { BytesClient, etcd3Of } from "./clients.ts";

// Goal: whatever a client sends to the leader's etcd port, it gets an error or is cut off. The leader goes on serving.

const seed = Number(process.env["SEED"] ?? 20_261_226);
/** Under `make bench NAME=bad-input`, a leader that stands still loses its term. */
const timings = process.env["TIMED"] && { electionMin: "1500ms", electionMax: "2s" };
const cluster = new Cluster({ timings, etcd: { connections: 64 }, limits: { clientBytes: "32MiB" } });
const [put, range, txn] = ["Put", "Range", "Txn"].map((name) => `/etcdserverpb.KV/${name}`);
const watch = "/etcdserverpb.Watch/Watch";
const key = Buffer.from("key");
let leader: number;
let term: number;
let urls: string[];

beforeAll(async () => {
  urls = await startWithHttp(cluster);
  await cluster.awaitEqual();
  leader = await (timings ? cluster.awaitLeader() : cluster.pinLeader());
  term = await cluster.term();
});
afterEach(async () => {
  using etcd = etcd3Of(cluster, leader);
  await etcd.put("alive").value("yes");
  expect(await etcd.get("alive").string()).toBe("yes");
  expect(cluster.logOf(leader), `seed ${seed}`).not.toContain("Cannot answer");
  expect(await cluster.term(), `seed ${seed}\n${cluster.logOf(leader).slice(-1500)}`).toBe(term);
  await until("no watch is left", async () => (await watchCount()) === 0);
});
afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  await cleanUp();
});

const watchCount = async () => sampleIn(await (await fetch(`${urls[leader]}/metrics`)).text(), "watches");
const port = () => Number(cluster.etcdAddress(leader).split(":")[1]);
const post = (route, body) => fetch(`${cluster.etcdUrls[leader]}/v3/${route}`, { method: "POST", body });

/** A connection on which a test frames the messages itself. */
function session() {
  const raw = connect(cluster.etcdUrls[leader]!, { maxSessionMemory: 1000 }).on("error", () => {});
  const open = (path) =>
    raw
      .request({ ":method": "POST", ":path": path, "content-type": "application/grpc" })
      .on("error", () => {});
  const codeOf = (path, bytes) =>
    new Promise((resolve) => {
      const read = (headers) => "grpc-status" in headers && resolve(Number(headers["grpc-status"]));
      open(path).on("response", read).on("trailers", read).on("close", resolve).resume().end(bytes);
    });
  return { raw, open, codeOf, [Symbol.dispose]: () => raw.destroy() };
}

/** A field of protobuf that has a length. */
function field(number, bytes) {
  return Buffer.concat([Buffer.of(number * 8 + 2), encode("PutRequest", { key: bytes }).subarray(1)]);
}

test("malformed messages get an error, and the connection goes on", async () => {
  using link = session();
  const good = encode("PutRequest", { key });
  for (const [what, path, bytes, code] of [
    ["no protobuf", put, framed(Buffer.of(0xff, 0xff, 0xff)), status.INTERNAL],
    ["a field longer than its message", put, framed(Buffer.of(10, 100, 1)), status.INTERNAL],
    ["half a message", put, framed(good, 0, 100), status.INTERNAL],
    ["half a prefix", put, Buffer.of(0, 0), status.INTERNAL],
    ["no message", put, undefined, status.INTERNAL],
    ["two messages", range, Buffer.concat([framed(good), framed(good)]), status.INTERNAL],
    ["compression", put, framed(good, 1), status.UNIMPLEMENTED],
    ["4 GiB", put, framed(good, 0, 0xffff_ffff), status.RESOURCE_EXHAUSTED],
    ["no such method", "/etcdserverpb.KV/Nothing", framed(good), status.UNIMPLEMENTED],
    ["no protobuf in a stream", watch, framed(Buffer.of(0xff)), status.INTERNAL],
    ["a good message", put, framed(good), status.OK],
  ])
    expect([what, await link.codeOf(path, bytes)]).toEqual([what, code]);
  for (const body of [
    "{",
    "[]",
    "null",
    '{"key":7}',
    '{"key":"*"}',
    '{"lease":"x"}',
    '{"a":'.repeat(100_000),
  ])
    expect([body.slice(0, 20), (await post("kv/put", body)).status]).toEqual([body.slice(0, 20), 400]);
});

test("oversized messages get etcd's errors", async () => {
  using client = new BytesClient(cluster.etcdAddress(leader));
  const putOf = (bytes) => client.call(put, [encode("PutRequest", { key, value: Buffer.alloc(bytes) })]);
  expect((await putOf(1_500_000)).code).toBe(status.OK);
  expect(await putOf(1_600_000)).toEqual({
    code: status.INVALID_ARGUMENT,
    details: "etcdserver: request is too large",
  });
  expect(await putOf(20_000_000)).toMatchObject({
    code: status.RESOURCE_EXHAUSTED,
    details: expect.stringContaining("larger than max"),
  });
  expect((await client.call(put, [encode("PutRequest", { key: Buffer.alloc(70_000) })])).code).toBe(
    status.INVALID_ARGUMENT,
  );
});

test("messages of a million tiny parts, or of great depth, are refused", async () => {
  using client = new BytesClient(cluster.etcdAddress(leader));
  let deep = Buffer.of(18, 0);
  for (let depth = 0; depth < 5000; depth++) deep = field(2, field(4, deep));
  const wide = [10, 18].map((tag) => Buffer.alloc(2_000_000, Buffer.of(tag, 0)));
  expect((await client.call(txn, [deep])).details).toContain("maximum recursion depth");
  const tooMany = "etcdserver: too many operations in txn request";
  for (const { details } of await Promise.all(
    [...wide, field(2, field(4, wide[0]))].map((message) => client.call(txn, [message])),
  ))
    expect(details).toBe(tooMany);
  const filters = field(1, field(5, Buffer.alloc(2_000_000)));
  expect((await client.call(watch, [filters])).details).toContain("too many fields");
  for (const list of ["compare", "success", "unknown"])
    expect((await (await post("kv/txn", `{"${list}":[${"{},".repeat(900_000)}{}]}`)).json()).message).toBe(
      tooMany,
    );
});

test("floods of streams and of cancellations leave nothing behind", async () => {
  using link = session();
  const create = framed(encode("WatchRequest", { createRequest: { key } }));
  const streams = Array.from({ length: 3000 }, () => link.open(watch));
  for (const stream of streams) stream.write(create);
  await until("all watches", async () => (await watchCount()) === streams.length, 60_000);
  for (const stream of streams) stream.close(constants.NGHTTP2_CANCEL);
  await until("no watches", async () => (await watchCount()) === 0, 60_000);

  const stranger = await Stranger.connect(port());
  const headers = requestBlock(watch);
  const calls = Array.from({ length: 20_000 }, (_, index) => [
    frame(1, 4, index * 2 + 1, headers),
    frame(0, 0, index * 2 + 1, create),
    frame(3, 0, index * 2 + 1, Buffer.of(0, 0, 0, constants.NGHTTP2_CANCEL)),
  ]);
  // A ping on a stream breaks the protocol. So the connection ends when the server has read everything.
  await sendAll(stranger, Buffer.concat([greeting, ...calls.flat(), frame(6, 0, 1, Buffer.alloc(8))]));
  await stranger.closedByServer();
});

function sendAll(stranger, bytes) {
  let at = 0;
  const send = () => {
    at += Math.max(0, stranger.send(bytes.subarray(at)));
    return at === bytes.length || stranger.isClosed;
  };
  return until("everything is sent", send, 60_000);
}

test("a watcher that does not read holds up nobody, and later gets everything", async () => {
  using link = session();
  const stream = link.open(watch);
  stream.write(framed(encode("WatchRequest", { createRequest: { key } })));
  await until("the watch", async () => (await watchCount()) === 1);
  // Together, the values are larger than the memory for all clients.
  const client = cluster.client({ timeoutMs: 60_000 });
  for (let count = 0; count < 80; count++) await client.put(key, Buffer.alloc(500_000));
  let received = 0;
  stream.on("data", ({ length }) => {
    received += length;
  });
  await until(
    "all events",
    () => received > 80 * 500_000,
    60_000,
    () => received,
  );
});

test("a client that asks for much and never reads is cut off", async () => {
  await cluster.client().put(key, Buffer.alloc(1_000_000));
  using link = session();
  for (let count = 0; count < 500; count++) link.open(range).end(framed(encode("RangeRequest", { key })));
  await until("the connection is closed", () => link.raw.destroyed, 60_000);
  // The server closes the socket before it writes the line.
  await until("the log says why", () => cluster.logOf(leader).includes("does not read its responses"));
});

test("connections that never finish their greeting are closed", async () => {
  const starts = [
    "",
    "PR",
    "PRI * HTTP/2.0\r\n",
    greeting.subarray(0, 24),
    greeting.subarray(0, 30),
    "POST /v3/kv/put HTTP/1.1\r\n",
  ];
  using greeted = session();
  const ask = () => greeted.codeOf(put, framed(encode("PutRequest", { key })));
  expect(await ask()).toBe(status.OK);
  const strangers = await Stranger.flood(port(), starts.length);
  for (const [index, start] of starts.entries()) strangers[index]!.send(Buffer.from(start));
  const open = () => starts.filter((_, index) => !strangers[index]!.isClosed);
  await until(
    "all are closed",
    () => open().length === 0,
    30_000,
    () => JSON.stringify(open().map(String)),
  );
  expect(await ask()).toBe(status.OK);
});

test("silent connections above the limit keep no client out", async () => {
  const strangers = await Stranger.flood(port(), 200);
  for (const stranger of strangers) stranger.send(greeting);
  await until("most are closed", () => strangers.filter(({ isClosed }) => !isClosed).length <= 64);
  using etcd = etcd3Of(cluster, leader);
  expect((await etcd.put("crowded").value("")).header.raft_term).toBe(`${term}`);
  for (const stranger of strangers) stranger.end();
});

test(`random frames end their connection (seed ${seed})`, async () => {
  const prng = new Prng(seed);
  for (let round = 0; round < 40; round++) {
    const stranger = await Stranger.connect(port());
    const frames = Array.from({ length: 20 }, () =>
      frame(
        prng.int(0, 10),
        prng.pick([0, 1, 4, 5, 8, 255]),
        prng.int(0, 5),
        randomBytes(prng, prng.pick([0, 4, 5, 8, 40])),
      ),
    );
    await sendAll(stranger, Buffer.concat([greeting, ...frames]));
    await stranger.closedByServer();
  }
});

function randomBytes(prng, length) {
  return Buffer.from(Array.from({ length }, () => prng.int(0, 255)));
}

test(`every method takes random fields and random bytes (seed ${seed})`, async () => {
  const prng = new Prng(seed);
  using client = new BytesClient(cluster.etcdAddress(leader));
  await cluster.client().delete(key);
  await cluster.client().compact();
  const codes = new Set();
  // With users turned on, all later calls would get the same refusal.
  for (const [path, method] of [...methodsByPath].filter(([path]) => !path.endsWith("/AuthEnable"))) {
    const mayWait = !("answer" in method) || /Lock\/Lock|Campaign/.test(path);
    const draft = () => randomValue(prng, method.input, 0);
    const message = () => {
      const bytes = prng.chance(1, 8) ? randomBytes(prng, prng.int(1, 30)) : encode(method.input, draft());
      if (prng.chance(1, 4)) bytes[prng.int(0, bytes.length)] = prng.int(0, 255);
      return bytes;
    };
    const count = method.input === "Nothing" ? 4 : path.includes("KV/") ? 150 : 24;
    const calls = Array.from({ length: count }, async () => {
      const sent = Array.from({ length: "open" in method ? 6 : 1 }, message);
      const { code, details } = await client.call(path, sent, mayWait ? 300 : 60_000);
      codes.add(code);
      expect(details, path).not.toContain("this is a bug");
      if (!mayWait) expect(code, `${path} ${details}`).not.toBe(status.DEADLINE_EXCEEDED);
    });
    await Promise.all(calls);
    for (let round = 0; round < 4 && !mayWait && method.routes.length > 0; round++) {
      const response = await post(
        method.routes[0],
        JSON.stringify(messageAsJson(method.input, encode(method.input, draft()))),
      );
      expect(await response.text(), path).not.toContain("bug");
    }
  }
  expect([...codes]).toContainValues([
    status.OK,
    status.INVALID_ARGUMENT,
    status.INTERNAL,
    status.OUT_OF_RANGE,
  ]);
});

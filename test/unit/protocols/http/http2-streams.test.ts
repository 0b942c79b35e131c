// Goal: the limits of HTTP/1.1 hold for each stream of HTTP/2, and spare the other streams of its connection.
import { afterEach, expect, test } from "bun:test";
import {
  credit,
  DATA,
  dataOf,
  frame,
  greeting,
  HEADERS,
  parseFrames,
  RESET,
  requestBlock,
  setting,
  u32,
} from "../../../support/http2-frames.ts";
import { HttpWorld, RawHttp } from "./http-world.ts";
import { requestFrames } from "./raw-http2.ts";

let world: HttpWorld;

afterEach(async () => {
  expect(world.httpLog.filter((line) => line.startsWith("error"))).toEqual([]);
  await world.stop();
});

/** Starts one of `count` servers. */
async function start(limits = {}, count = 1): Promise<void> {
  world = new HttpWorld(count, 1, limits);
  world.usesHttp2 = true;
  world.serve(world.machines[0]);
  await world.run(1000);
}

function connect(...first: Buffer[]) {
  const raw = new RawHttp(world, 7001, Buffer.concat([greeting, ...first]).toString("latin1"));
  const frames = () => parseFrames(Buffer.from(raw.received, "latin1"));
  return {
    raw,
    send: (...more: Buffer[]) => raw.write(Buffer.concat(more).toString("latin1")),
    bodyOf: (id: number) => dataOf(frames(), id).toString(),
    idsOf: (wanted: number) => frames().flatMap(({ type, stream }) => (type === wanted ? stream : [])),
  };
}

const upload = (id: number, key: string, headers = {}) =>
  requestFrames(id, `PUT /v1/kv/${key}`, headers, false);
const data = (id: number, bytes: number, flags = 0) => frame(DATA, flags, id, Buffer.alloc(bytes, "x"));

test("a trickling upload and an unread response are reset, but a steady upload and a quiet watch are not", async () => {
  await start();
  await world.ask("PUT /v1/kv/large", { body: "x".repeat(50_000) });
  const client = connect(
    setting(4, 10_000),
    upload(1, "slow"),
    upload(3, "steady"),
    requestFrames(5, "GET /v1/watch?key=quiet"),
    requestFrames(7, "GET /v1/kv/large"),
  );
  for (let second = 0; second < 13; second++) {
    client.send(data(1, 1), data(3, 10_000, second === 12 ? 1 : 0));
    await world.skip(1);
  }
  expect([client.idsOf(RESET), client.bodyOf(3)]).toEqual([[1], expect.stringContaining("revision")]);
  await world.skip(50);
  expect(client.idsOf(RESET)).toEqual([1, 7]);
  await world.ask("PUT /v1/kv/quiet", { body: "still here" });
  await client.raw.has("still here");
  expect(await world.statusOf("GET /v1/kv/slow")).toBe(404);
});

test("half a value is never stored, and a body without a length has the limit too", async () => {
  await start({ valueBytes: 20_000 });
  const client = connect(upload(1, "a"), data(1, 3), upload(3, "a"), data(3, 16_000));
  await world.run(50);
  client.send(frame(RESET, 0, 1, u32(8)), data(3, 16_000, 1));
  await client.raw.has("ErrTooLarge");
  expect(await world.statusOf("GET /v1/kv/a")).toBe(404);
});

test("a client that expects 100 gets it", async () => {
  await start();
  const client = connect(upload(1, "a", { Expect: "100-continue" }));
  await client.raw.has("\x03100");
  client.send(data(1, 3, 1));
  await client.raw.has("revision");
});

test("the reset of a stream ends its watch", async () => {
  await start();
  const watches = async () => (await world.wait(world.client().status()))[0].watches;
  const client = connect(...[1, 3].map((id) => requestFrames(id, "GET /v1/watch?key=a")));
  await world.run(100);
  expect(await watches()).toBe(2);
  client.send(frame(RESET, 0, 1, u32(8)));
  await world.run(100);
  expect(await watches()).toBe(1);
});

test("the longest key fits, as in HTTP/1.1, while gRPC keeps its limit", async () => {
  await start();
  expect(await world.statusOf(`PUT /v1/kv/${"%ff".repeat(65_536)}`)).toBe(201);
  const headers = { "Content-Type": "application/grpc", token: "t".repeat(17_000) };
  expect(await world.statusOf("POST /etcdserverpb.KV/Range", { headers })).toBe(431);
});

test("unfinished bodies on one connection cannot hold more than limits.clientBytes", async () => {
  await start({ clientBytes: 1_500_000, valueBytes: 100_000 });
  const ids = Array.from({ length: 100 }, (_, at) => 2 * at + 1);
  await connect(...ids.flatMap((id) => [upload(id, "a"), data(id, 16_000), data(id, 16_000)])).raw.end();
  expect(await world.statusOf("GET /readyz")).toBe(200);
});

test("a finished call does not keep its connection's place while another request stays open", async () => {
  await start({ connections: 16 });
  for (let count = 0; count < 40; count++)
    await connect(upload(1, "never"), requestFrames(3, "GET /version")).raw.has("runtime");
  expect(await world.statusOf("PUT /v1/kv/a")).toBe(201);
});

test("an open server checks Host and Origin", async () => {
  await start();
  for (const headers of [{ Host: "evil.example" }, { Origin: "http://evil.example" }])
    expect(await world.statusOf("PUT /v1/kv/a", { headers })).toBe(403);
  expect(await world.statusOf("POST /v3/kv/put", { headers: { Origin: "http://evil.example" } })).toBe(403);
  expect(await world.statusOf("PUT /v1/kv/a", { headers: { Origin: "http://localhost" } })).toBe(201);
});

test("a member that is not ready answers probes, and completes no handshake of gRPC", async () => {
  await start({}, 3);
  const waiting = [
    connect(),
    connect(credit(0, 1), frame(HEADERS, 4, 1, requestBlock("/etcdserverpb.KV/Range"))),
  ];
  const statuses = [];
  for (const path of ["/livez", "/readyz", "/health"]) statuses.push(await world.statusOf(`GET ${path}`));
  expect([statuses, waiting.map(({ raw }) => raw.received)]).toEqual([
    [200, 503, 503],
    ["", ""],
  ]);
  for (const machine of world.machines.slice(1)) world.serve(machine);
  await world.until(() => waiting.every(({ raw }) => raw.received !== ""), "the handshakes are complete");
  expect(waiting[1].idsOf(RESET)).toEqual([]);
});

test("a write over HTTP is applied, also with the content type of gRPC", async () => {
  await start();
  const headers = { "Content-Type": "application/grpc+proto" };
  expect(await world.statusOf("PUT /v1/kv/a", { headers, body: "x" })).toBe(201);
  expect(await world.statusOf("POST /v3/kv/put", { headers, body: '{"key":"Yg=="}' })).toBe(200);
  expect(await world.statusOf("GET /v1/kv/b")).toBe(200);
});

test("a refused upload gets its answer at once, and may still end without a reset", async () => {
  await start({ valueBytes: 20_000 });
  const client = connect(...[1, 3].map((id) => upload(id, "a", { "Content-Length": "1600000" })));
  await world.run(100);
  expect([client.bodyOf(1), client.bodyOf(3)]).toEqual(Array(2).fill(expect.stringContaining("ErrTooLarge")));
  for (let count = 1; count <= 100; count++) {
    client.send(data(1, 16_000, count === 100 ? 1 : 0));
    await world.run(5);
  }
  expect(client.idsOf(RESET)).toEqual([]);
  for (let second = 0; second < 4; second++) {
    client.send(data(3, 16_000), data(3, 16_000));
    await world.skip(1);
  }
  expect(client.idsOf(RESET)).toEqual([3]);
});

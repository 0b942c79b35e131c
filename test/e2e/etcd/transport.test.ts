import { afterAll, beforeAll, expect, test } from "bun:test";
import { credit, frame, GOAWAY, HEADERS, PING, setting } from "../../support/http2-frames.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { failureOf, GrpcClient, prefix, textOf } from "./clients.ts";
import { RawConnection } from "./raw-connection.ts";

// Goal: the port keeps the rules of HTTP/2 and gRPC that etcd's clients and proxies rely on.

let cluster;
let address;
let etcd;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1, etcd: {} });
  address = cluster.etcdAddress(0);
  etcd = new GrpcClient(address);
  await etcd.call("Put", { key: "large", value: Buffer.alloc(1_000_000) });
});
afterAll(async () => {
  etcd[Symbol.dispose]();
  await cluster[Symbol.asyncDispose]();
  await cleanUp();
});

test("a new initial window moves the windows of open streams", async () => {
  using raw = new RawConnection(address, credit(0, 1 << 24));
  raw.send(raw.request(1, "Range", { key: "large" }));
  await raw.awaitData(1, 65_535);
  raw.send(credit(1, 100_000));
  await raw.awaitData(1, 165_535);
  raw.send(setting(4, 200_000));
  await raw.awaitData(1, 300_000);
});

test("streams that are not read hold up no other", async () => {
  using raw = new RawConnection(address, credit(0, 1 << 24));
  // Together they have more than limits.clientOutputBytes.
  for (let id = 1; id < 80; id += 2)
    raw.send(raw.request(id, "Watch", { createRequest: { key: "large", startRevision: 1 } }));
  await raw.awaitData(79, 65_535);
  raw.send(raw.request(81, "Range", { key: "large", keysOnly: true }));
  expect((await raw.response(81)).count).toBe(1n);
});

test("a client without a header table gets no index into one", async () => {
  using raw = new RawConnection(address, setting(1, 0));
  raw.send(raw.request(1, "Put", { key: "a" }));
  const first = (await raw.frame(HEADERS, 1)).payload;
  raw.send(raw.request(3, "Put", { key: "a" }));
  expect(Buffer.of(0x20, ...(await raw.frame(HEADERS, 3)).payload)).toEqual(first);
});

test("a client's orderly close is answered with FIN", async () => {
  using raw = new RawConnection(address);
  raw.send(raw.request(1, "Watch", { createRequest: { key: "a" } }));
  await raw.response(1);
  raw.socket.end();
  expect(await raw.ending).toBe("FIN");
});

test("a protocol error is answered with GOAWAY and FIN", async () => {
  using raw = new RawConnection(address, frame(PING, 0, 1, Buffer.alloc(8)));
  expect(await raw.ending).toBe("FIN");
  expect((await raw.frame(GOAWAY)).payload.readUInt32BE(4)).toBe(1);
});

test("grpc-timeout ends a watch, and a lock waiter with its key", async () => {
  await etcd.call("Lock", { name: "timed" });
  using raw = new RawConnection(address);
  const timeout = { "grpc-timeout": "500m" };
  raw.send(
    raw.request(1, "Watch", { createRequest: { key: "a" } }, timeout),
    raw.request(3, "Lock", { name: "timed" }, timeout),
  );
  await until(
    "both end",
    () => raw.frames.filter(({ payload }) => payload.includes("context deadline exceeded")).length === 2,
  );
  expect((await etcd.call("Range", prefix("timed"))).count).toBe(1n);
});

test("requests may be compressed with gzip, within the limit", async () => {
  using zipped = new GrpcClient(address, { "grpc.default_compression_algorithm": 2 });
  await zipped.call("Put", { key: "zipped", value: "z".repeat(100_000) });
  expect(textOf((await zipped.call("Range", { key: "zipped" })).kvs[0].value)).toBe("z".repeat(100_000));
  expect(await failureOf(zipped.call("Put", { key: "zipped", value: Buffer.alloc(30_000_000) }))).toContain(
    "larger than max",
  );
});

test("a revoke does not overtake an earlier keep-alive", async () => {
  const { ID } = await etcd.call("LeaseGrant", { TTL: 100 });
  using raw = new RawConnection(address);
  raw.send(raw.request(1, "LeaseKeepAlive", { ID }), raw.request(3, "LeaseRevoke", { ID }));
  expect((await raw.response(1)).TTL).toBe(100n);
});

test("Proclaim without a lease leaves the key attached", async () => {
  // etcd's Go client campaigns with an ordinary put.
  const { ID: lease } = await etcd.call("LeaseGrant", { TTL: 100 });
  const { header } = await etcd.call("Put", { key: "election/1", value: "a", lease });
  const leader = { name: "election", key: "election/1", rev: header.revision, lease };
  await etcd.call("Proclaim", { leader: { ...leader, lease: 0 }, value: "b" });
  const { kv } = await etcd.call("Leader", { name: "election" });
  expect([textOf(kv.value), kv.lease]).toEqual(["b", leader.lease]);
});

test("requests of a stream that exceed its window are all answered, in order", async () => {
  const key = "k".repeat(1000);
  const call = etcd.open(
    "Watch",
    ...Array.from({ length: 2500 }, (_, at) => ({ createRequest: { key, watchId: at + 1 } })),
  );
  await call.response(2499);
  expect(call.responses.every(({ watchId }, at) => watchId === BigInt(at + 1))).toBe(true);
  call.stream.cancel();
});

import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect } from "node:http2";
import { encode } from "../../../src/etcd-format/wire/encode.ts";
import { credit, dataOf, framed } from "../../support/http2-frames.ts";
import { Cluster, steadyTimings } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { isThorough } from "../../support/repetitions.ts";
import { until } from "../../support/wait.ts";
import { failureOf, GrpcClient, pathOf, prefix, textOf } from "./clients.ts";
import { RawConnection } from "./raw-connection.ts";

// Goal: an answer of any size arrives, within the server's memory, and costs no other call anything.

afterAll(cleanUp);

const limits = { clientBytes: "32MiB" };
const keyOf = (index) => `big/${String(index).padStart(5, "0")}`;
const valueOfKey = (key) => Buffer.alloc(200_000, key);
const isIntact = ({ key, value }) => valueOfKey(textOf(key)).equals(value);

async function fill(cluster, count) {
  const client = cluster.client({ timeoutMs: 60_000 });
  for (let at = 0; at < count; at += 10)
    await Promise.all(
      Array.from({ length: 10 }, (_, more) => client.put(keyOf(at + more), valueOfKey(keyOf(at + more)))),
    );
}

test("lists beyond the memory for all clients arrive together, in any order, beside a watch", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits });
  await fill(cluster, 200);
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  const watch = await etcd.watch({ key: "small" });
  const keys = Array.from({ length: 200 }, (_, index) => keyOf(index));
  const list = async ([request, wanted]) => {
    const { kvs, count, more } = await etcd.call("Range", { ...prefix("big"), ...request });
    expect([kvs.map(({ key }) => textOf(key)), kvs.every(isIntact), count, more]).toEqual([
      wanted,
      true,
      200n,
      "limit" in request,
    ]);
  };
  await Promise.all(
    [
      [{}, keys],
      [{ limit: 150 }, keys.slice(0, 150)],
      [{ sortOrder: 2 }, keys.toReversed()],
      [{ sortOrder: 2, sortTarget: 3, limit: 190 }, keys.slice(10).reverse()],
      [{ minModRevision: 12 }, keys.slice(10)],
    ].map(list),
  );
  // Each round exceeds the limit. Both at once could also exceed the 7 s that the server gives a call.
  for (let round = 0; round < 2; round++) {
    const gets = await Promise.all(keys.map((key) => etcd.call("Range", { key })));
    expect(gets.every(({ kvs }) => isIntact(kvs[0]))).toBe(true);
  }
  const body = JSON.stringify({ key: btoa("big/"), range_end: btoa("big0") });
  const json = await (await fetch(`${cluster.etcdUrls[0]}/v3/kv/range`, { method: "POST", body })).json();
  expect([json.count, json.kvs.map(({ value }) => atob(value).slice(0, 9))]).toEqual(["200", keys]);
  await etcd.call("Put", { key: "small" });
  await watch.response(1);
});

test("a Txn that only reads returns 20 values of 1 MB, and its other responses are those of a small Txn", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  const keys = Array.from({ length: 20 }, (_, at) => keyOf(at));
  for (const key of keys) await etcd.call("Put", { key, value: Buffer.alloc(1e6, key) });
  const range = (fields) => ({ requestRange: { ...prefix("big"), keysOnly: true, ...fields } });
  const small = [
    ...[{ limit: 2 }, { countOnly: true }, { revision: 4 }, { sortOrder: 2, sortTarget: 3 }].map(range),
    { requestRange: { key: "none" } },
    { requestTxn: { compare: [{ key: keys[0] }], failure: [{ requestTxn: {} }, range({ limit: 1 })] } },
  ];
  const gets = keys.map((key) => ({ requestRange: { key } }));
  const asBase64 = (_, value) => (typeof value === "string" ? btoa(value) : value);
  const byGateway = async (txn) =>
    (
      await fetch(`${cluster.etcdUrls[0]}/v3/kv/txn`, { method: "POST", body: JSON.stringify(txn, asBase64) })
    ).json();
  for (const send of [(txn) => etcd.call("Txn", txn), byGateway])
    for (const large of [gets, [range({ keysOnly: false })]]) {
      const answer = await send({ success: [...large, ...small] });
      const rows = answer.responses
        .splice(0, large.length)
        .flatMap((each) => (each.responseRange ?? each.response_range).kvs);
      expect(
        rows.map(({ value }, at) => Buffer.from(value, "base64").equals(Buffer.alloc(1e6, keys[at]))),
      ).toEqual(Array(20).fill(true));
      expect(answer).toEqual(await send({ success: small }));
    }
  for (const [last, text] of [
    [range({ revision: 99 }), "future revision"],
    [range({ revision: -2 }), "compacted"],
    [{ requestPut: { key: "a" } }, "from a write"],
  ])
    expect((await byGateway({ success: [...gets, last] })).message).toContain(text);
});

test("a Txn reads revision -1 as the present one until the first compaction", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, history: { automatic: false } });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  const { header } = await etcd.call("Put", { key: "a" });
  const read = () => etcd.call("Txn", { success: [{ requestRange: { key: "a", revision: -1 } }] });
  expect((await read()).responses[0].responseRange.count).toBe(1n);
  await etcd.call("Compact", header);
  expect(await failureOf(read())).toContain("compacted");
});

test.if(isThorough)(
  "a list of 1 GB arrives from a server with less memory, beside small requests",
  async () => {
    await using cluster = await Cluster.start({ nodes: 1, etcd: {} });
    const [client, value] = [cluster.client({ timeoutMs: 60_000 }), randomBytes(1_000_000)];
    for (let at = 0; at < 1000; at += 4)
      await Promise.all([0, 1, 2, 3].map((more) => client.put(keyOf(at + more), value)));
    using etcd = new GrpcClient(cluster.etcdAddress(0));
    const session = connect(cluster.etcdUrls[0], { settings: { initialWindowSize: 1 << 24 } });
    const stream = session.request({
      ":method": "POST",
      ":path": pathOf("Range"),
      "content-type": "application/grpc",
    });
    const startMs = performance.now();
    let [announced, bytes, puts] = [0, 0, 0];
    stream.end(framed(encode("RangeRequest", prefix("big")))).on("data", (chunk) => {
      if (bytes === 0) session.setLocalWindowSize(1 << 24);
      announced ||= 5 + chunk.readUInt32BE(1);
      bytes += chunk.length;
    });
    for (; !stream.closed; puts++) await etcd.call("Put", { key: "small" }).then(() => Bun.sleep(50));
    session.destroy();
    const peakKb = Number(
      /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${cluster.servers[0].pid}/status`, "utf8"))[1],
    );
    console.log(
      `${bytes} bytes in ${Math.round(performance.now() - startMs)} ms, beside ${puts} puts; peak ${peakKb} kB`,
    );
    expect([bytes, bytes > 1e9, puts > 2, peakKb * 1024 < 1e9]).toEqual([announced, true, true, true]);
  },
  600_000,
);

test("lists whose first rows fill the memory do not wait for each other", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits });
  for (const key of ["big/1", "big/2"])
    await cluster.client({ timeoutMs: 60_000 }).put(key, Buffer.alloc(2_200_000));
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  await etcd.call("Status");
  const lists = Array.from({ length: 20 }, () => etcd.open("Range", prefix("big")));
  for (const list of lists) expect((await list.response(0)).kvs).toHaveLength(2);
});

test("a list that is under way outlives the deletion, compaction and defragmentation of its keys", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits });
  await fill(cluster, 100);
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  using raw = new RawConnection(cluster.etcdAddress(0), credit(0, 1 << 30));
  await etcd.call("Put", { key: keyOf(99) });
  raw.send(raw.request(1, "Range", { ...prefix("big"), revision: 101, limit: 100 }));
  await raw.awaitData(1, 65_535);
  await etcd.call("Compact", (await etcd.call("DeleteRange", prefix("big"))).header);
  await etcd.call("Defragment");
  raw.send(credit(1, 1 << 30));
  const { kvs } = await raw.response(1);
  expect([kvs.length, kvs.every(isIntact)]).toEqual([100, true]);
  const tables = () => new Bun.Glob("*").scanSync({ cwd: `${cluster.dataDir(0)}/store`, absolute: true });
  await until(
    "its files are gone",
    () => [...tables()].reduce((sum, path) => sum + Bun.file(path).size, 0) < 1_000_000,
  );
});

test("a large event reaches more streams than the memory holds at once, beside some that are not read", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: {}, limits });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  using raw = new RawConnection(cluster.etcdAddress(0), credit(0, 1 << 30));
  for (let id = 1; id < 24; id += 2) raw.send(raw.request(id, "Watch", { createRequest: { key: "a" } }));
  await raw.response(23);
  const watches = await Promise.all(Array.from({ length: 60 }, () => etcd.watch({ key: "a" })));
  await etcd.call("Put", { key: "a", value: Buffer.alloc(1_000_000) });
  for (const watch of watches) expect((await watch.response(1)).events[0].kv.value).toHaveLength(1_000_000);
  raw.send(raw.request(25, "Range", { key: "a", countOnly: true }));
  await until("the answer", () => dataOf(raw.frames, 25).length > 0, 60_000);
});

test("etcd.requestBytes alone admits a value of 9 MB", async () => {
  await using cluster = await Cluster.start({ nodes: 1, etcd: { requestBytes: "10MiB" } });
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  const value = randomBytes(9_000_000);
  await etcd.call("Put", { key: "a", value });
  expect(value.equals((await etcd.call("Range", { key: "a" })).kvs[0].value)).toBe(true);
});

test("a full database is unhealthy, and takes a put right after compact, defrag and disarm", async () => {
  const settings = { nodes: 1, etcd: {}, history: { automatic: false } };
  await using cluster = await Cluster.start(settings);
  using etcd = new GrpcClient(cluster.etcdAddress(0));
  for (let count = 0; count < 100; count++) await etcd.call("Put", { key: "a", value: randomBytes(500_000) });
  await cluster.stop(0);
  cluster.configure(0, undefined, { ...settings, limits: { quotaBytes: "40MiB" } });
  cluster.restart(0);
  await cluster.awaitLeader();
  const health = (query = "") =>
    fetch(`${cluster.etcdUrls[0]}/health${query}`).then(async (page) => [
      page.status,
      (await page.json()).reason,
    ]);
  expect(await failureOf(etcd.call("Put", { key: "a" }))).toContain("database space exceeded");
  expect([await health(), await health("?exclude=NOSPACE")]).toEqual([
    [503, "ALARM NOSPACE"],
    [200, ""],
  ]);
  const { header, alarms } = await etcd.call("Alarm");
  await etcd.call("Compact", header);
  await etcd.call("Defragment");
  await etcd.call("Alarm", { action: 2, ...alarms[0] });
  await etcd.call("Put", { key: "a" });
  expect(await health()).toEqual([200, ""]);
});

test("a follower has applied a compaction and a change of the users when it answers them", async () => {
  await using cluster = await Cluster.start({ etcd: {}, timings: steadyTimings });
  using etcd = new GrpcClient(cluster.etcdAddress(((await cluster.awaitLeader()) + 1) % 3));
  for (let round = 0; round < 20; round++) {
    const { revision } = (await etcd.call("Put", { key: "a" })).header;
    await etcd.call("Compact", { revision });
    expect(
      await failureOf(etcd.call("Range", { key: "a", revision: revision - 1n, serializable: true })),
    ).toContain("compacted");
  }
  await etcd.enableUsers();
  for (let round = 0; round < 10; round++) {
    await etcd.logIn("root");
    await etcd.call("AuthDisable");
    etcd.headers = {};
    await etcd.call("AuthEnable");
    expect(await failureOf(etcd.call("Range", { key: "a", serializable: true }))).toContain(
      "user name is empty",
    );
  }
});

import { afterAll, beforeAll, expect, test } from "bun:test";
import { clientEndsOf, compare, type KVClient, type KVError, makeKVClient, operations } from "kvraft";
import { RealCluster } from "./real-cluster.ts";

// Transactions and ranges on three real servers in this process. The other tests of these calls use fake servers, which
// can fail at a chosen moment.

const cluster = new RealCluster();
let client: KVClient;

beforeAll(async () => {
  await cluster.startAll();
  client = makeKVClient(clientEndsOf(cluster.addresses), { timeoutMs: 10_000 });
});

afterAll(async () => {
  await client.close();
  await cluster.end();
});

test("transactions and conditional writes work on real servers", async () => {
  expect(await client.putIfAbsent("door", "open")).toBe(true);
  expect(await client.compareAndSet("door", "open", "closed")).toBe(true);
  const { isTrue, results } = await client
    .transaction()
    .if(compare.valueOf("door").is("open"))
    .then(operations.delete("door"))
    .else(operations.get("door"), operations.add("tries"));
  expect([isTrue, results.length]).toEqual([false, 2]);
  expect(await client.rename("door", "gate")).toBe(true);
  expect([await client.get("door"), await client.get("gate")]).toEqual([undefined, "closed"]);
});

test("each increment is applied once, and has its own result, when the leader stops among them", async () => {
  const count = 600;
  const sums = Array.from({ length: count }, () => client.increment("n"));
  await sums[20];
  const old = await cluster.leader();
  await cluster.stop(old);
  expect(await Promise.all(sums)).toEqual(Array.from({ length: count }, (_, at) => BigInt(at + 1)));
  await cluster.start(old);
}, 120_000);

test("a scan sees one revision while the leader stops and other programs write", async () => {
  const keys = 20_000;
  for (let first = 0; first < keys; first += 5000)
    await client.batch(
      Array.from({ length: 5000 }, (_, at) => {
        return {
          type: "put",
          key: `scan/${String(first + at).padStart(5, "0")}`,
          value: "old".padEnd(200, "."),
        };
      }),
    );
  const scan = client.scan({ prefix: "scan/" });
  let count = 0;
  for await (const { keyText, valueText } of scan) {
    const isRight = keyText === `scan/${String(count).padStart(5, "0")}` && valueText.startsWith("old");
    if (!isRight) throw new Error(`row ${count} of the scan is ${keyText}=${valueText}`);
    if (count === 100) {
      await client.batch([
        { type: "delete", key: "scan/15000" },
        { type: "put", key: "scan/16000", value: "new" },
      ]);
      const old = await cluster.leader();
      await cluster.stop(old);
      await cluster.leader();
      await cluster.start(old);
    }
    count++;
  }
  expect(count).toBe(keys);
  expect(await client.count({ prefix: "scan/" })).toBe(keys - 1);
  expect(await client.count({ prefix: "scan/", revision: scan.revision! })).toBe(keys);
  expect(await client.get("scan/16000", { revision: scan.revision! })).toStartWith("old");
  expect(await client.deleteRange({ prefix: "scan/" })).toBe(keys - 1);
}, 120_000);
test("after compact, older revisions cannot be read, and the error tells the oldest one", async () => {
  const first = await client.put("a", "1");
  const second = await client.put("a", "2");
  expect(await client.get("a", { revision: first })).toBe("1");
  expect((await Array.fromAsync(client.versions("a"))).map(({ revision }) => revision)).toEqual([
    second,
    first,
  ]);
  expect(await client.compact(second)).toBe(second);
  const error = (await client.get("a", { revision: first }).catch((reason: unknown) => reason)) as KVError;
  expect([error.outcome, error.code, error.oldestRevision]).toEqual(["refused", "ErrCompacted", second]);
  expect(await client.get("a", { revision: second })).toBe("2");
  const future = (await client.compact(second + 100).catch((reason: unknown) => reason)) as KVError;
  expect([future.outcome, future.code]).toEqual(["done", "ErrRevision"]);
  expect(await client.compact()).toBeGreaterThanOrEqual(second);
});

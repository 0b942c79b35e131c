import { expect, test } from "bun:test";
import { compare, makeKVClient, operations } from "../../../src/client/kv-client.ts";
import { KvraftClusterLevel } from "../../../src/client/level/cluster-level.ts";
import { errorOf, onStage } from "./stage.ts";

// Goal: no option of the library is ignored in silence.

const minute = 60_000;
/** The remaining minutes of each key, rounded. */
const minutesOf = async (client) =>
  Object.fromEntries(
    (await client.scan().toArray()).map(({ keyText, remainingMs }) => [
      keyText,
      remainingMs && Math.round(remainingMs / minute),
    ]),
  );

test(
  "an unknown option is a TypeError that lists the call's options, and nothing is written",
  onStage(async ({ client }) => {
    await client.put("kept", "1");
    const calls = [
      ...["ttl", "TTL", "EX", "PX", "ttlms", "tllMs", "ttl_ms", "expirationTtl", "expireIn", "maxAge"].map(
        (name) => ["ttlMs", () => client.put("a", "1", { [name]: 30 })],
      ),
      ["ttlMs", () => client.put("a", "1", 30)],
      ["ttlMs", () => client.put("a", "1", "EX", 30)],
      ["ttlMs", () => client.putJson("a", 1, { ttl: 30 })],
      ["ttlMs", () => client.putIfAbsent("a", "1", { ttl: 30 })],
      ["ttlMs", () => client.compareAndSet("kept", "1", "2", { ttl: 30 })],
      ["ttlMs", () => client.increment("a", 1, { ttl: 30 })],
      ["renewTtlMs", () => client.update("a", () => "1", { ttl: 30 })],
      ["renewTtlMs", () => client.rename("kept", "a", { ttl: 30 })],
      ["ttlMs", () => client.batch([{ type: "put", key: "a", value: "1", ttl: 30 }])],
      ["ttlMs", () => client.transaction({ ttl: 30 })],
      ["ttlMs", () => client.transaction().then(operations.put("a", "1")).run({ ttl: 30 })],
      ["ttlMs", () => operations.put("a", "1", { ttl: 30 })],
      ["min, max", () => operations.add("a", 1, { ttlMs: 30 })],
      ["ttlMs", () => client.lock("a", { ttl: 30 })],
      ["ttlMs", () => client.lease({ ttl: 30 })],
      ["ttlMs", () => client.namespace("n/").put("a", "1", { ttl: 30 })],
      ["expires", () => client.put("a", "1", { expiresAt: 1 })],
      ["lease", () => client.put("a", "1", { leaseId: "00000000000000aa" })],
      ["whileHeld", () => client.put("kept", "2", { NX: true })],
      ["whileHeld", () => client.put("kept", "2", { revision: 7 })],
      ["whileHeld", () => client.delete("kept", { prevValue: "2" })],
      ["whileHeld", () => client.put("a", "1", { whileHold: {} })],
      ["prefix", () => client.deleteRange({ prefix: "", whileHeld: {} })],
      ["overwrite", () => client.rename("kept", "a", { force: true })],
      ["waitMs", () => client.lock("a", { wait: 5 })],
      ["prefix", () => client.count({ prefx: "a" })],
      ["prefix", () => client.namespace("n/").count({ prefx: "a" })],
      ["start", () => client.scan({ gte: "a" })],
      ["prefix", () => client.scan({ MATCH: "a*" })],
      ["prefix", () => client.watch({ prefx: "a" })],
      ["prefix", () => compare.missing({ prefx: "a" })],
      ["prefix", () => operations.count({ prefx: "a" })],
      ["prefix", () => operations.range({ prefx: "a" })],
      ["end", () => client.deleteRange({ start: "a", lt: "b" })],
      ["end", () => client.deleteRange({ prefix: "", limit: 1 })],
      ["end", () => operations.deleteRange({ start: "a", rangeEnd: "b" })],
      ["whileHeld", () => client.delete("k", { prefix: true })],
      ["limit", () => client.scan({ limt: 1 })],
      ["reverse", () => client.scan({ order: "desc" })],
      ["revision", () => client.get("kept", { rev: 1 })],
      ["maxAgeMs", () => client.getStale("kept", { maxAge: 1 })],
      ["from", () => client.watch({ startRevision: 1 })],
      ["previous", () => client.follow({ from: 1 })],
      ["previous", () => client.follow({ limit: 1 })],
      ["signal", () => client.put("a", "1", { requestTag: null })],
      ["signal", () => client.put("a", "1", new AbortController().signal)],
      ["revision", () => client.get("kept", 0)],
      ["stale", () => client.count({ prefix: "a", limit: 5 })],
      ["replace", () => client.collection("c/").put("a", 1, { replce: true })],
      ["onInvalid", () => client.collection("c/").scan({ onError() {} })],
      ["onInvalid", () => client.collection("c/").watch({ onError() {} })],
      [
        "onInvalid",
        () => client.transact((tx) => tx.collection(client.collection("c/")).scan({ stale: true })),
      ],
      ["no options", () => client.transact((tx) => tx.get("kept", { timeoutMs: 5 }))],
      ["type, key", () => client.batch([{ type: "delete", key: "kept", note: "" }])],
      ["use client.transact", () => client.namespace("app/").transaction(() => {})],
      ["valueEncoding", () => new KvraftClusterLevel("a:1", { pasword: "secret" })],
    ];
    for (const [listed, call] of calls) {
      const error = await errorOf((async () => call())());
      expect(error, `${call}`).toBeInstanceOf(TypeError);
      expect(error.message.split("; ").at(-1), `${call}`).toContain(listed);
    }
    expect(await client.scan().toArray()).toMatchObject([{ keyText: "kept", valueText: "1", count: 1 }]);
  }),
);

test("the error suggests the nearest option, and lists no internal one", () => {
  expect(() => makeKVClient("a:1", { pasword: "secret" })).toThrow(
    new TypeError(
      'Cannot make a client: there is no option "pasword" (did you mean password?); the options are user, password, ' +
        "token, usesCertificate, timeoutMs, clusterId, pinned, failFast, tls, env",
    ),
  );
});

test(
  "an undefined option is ignored, and the client's own calls pass on no option of another call",
  onStage(async ({ client }) => {
    const lock = await client.lock("l", { ttlMs: minute, waitMs: 10 });
    await client.put("a", "1", { ttl: undefined });
    await client.update("a", () => "2", { whileHeld: lock, renewTtlMs: minute });
    await client.rename("a", "b", { overwrite: true });
    await client.lease({ ttlMs: minute });
    for await (const _ of client.follow({ key: "b", previous: true, progress: true })) break;
    await client.duplicate().close();
    expect(await client.get("b", { ttlMs: undefined })).toBe("2");
  }),
);

test(
  "a change of a batch may have the fields of a scanned record or of a watch's event",
  onStage(async ({ client }) => {
    const from = await client.put("a", "1", { ttlMs: minute });
    await client.put("a", "2", { lease: await client.lease({ ttlMs: minute }) });
    await client.put("b", "3", { ttlMs: minute });
    const records = await client.scan().toArray();
    await client.batch(records.map((record) => ({ ...record, type: "delete" })));
    expect(await client.count()).toBe(0);
    await client.batch(records.map((record) => ({ ...record, type: "put" })));
    expect(await minutesOf(client)).toEqual({ a: undefined, b: 1 });
    for await (const { events } of client.watch({ from, previous: true, authors: true })) {
      await client.batch(events.map((event) => ({ ...event, value: event.record.value })));
      break;
    }
    expect(await client.get("a")).toBe("1");
  }),
);

test(
  "increment gives ttlMs to a key without a lifetime, and leaves the lifetime of another",
  onStage(async ({ client, sleep }) => {
    const keys = client.namespace("counters/");
    await keys.put("endless", "1");
    await keys.put("own", "1", { ttlMs: 5 * minute });
    await keys.put("leased", "1", { lease: await client.lease({ ttlMs: 10 * minute }) });
    for (const key of ["new", "endless", "own", "leased"]) await keys.increment(key, 2, { ttlMs: minute });
    expect(await minutesOf(keys)).toEqual({ new: 1, endless: 1, own: 5, leased: undefined });
    expect((await keys.scan().toArray()).map(({ valueText }) => valueText)).toEqual(["3", "3", "2", "3"]);
    // A rate limit: further increments do not move the end of its window.
    const sums = [];
    for (let round = 0; round < 4; round++) {
      sums.push(await client.increment("window", 1, { ttlMs: 1000 }));
      await sleep(400);
    }
    expect(sums).toEqual([1n, 2n, 3n, 1n]);
  }),
);

test(
  "batch and transaction give ttlMs to each written key without a lifetime of its own",
  onStage(async ({ client }) => {
    const [batch, keys, own] = [client.namespace("batch/"), client.namespace("txn/"), { ttlMs: 5 * minute }];
    await batch.batch(
      [
        { type: "put", key: "plain", value: "1" },
        { type: "put", key: "own", value: "1", ...own },
      ],
      { ttlMs: minute },
    );
    expect(await minutesOf(batch)).toEqual({ plain: 1, own: 5 });

    for (const key of ["read", "old", "persisted"]) await keys.put(key, "1");
    const inner = keys
      .transaction()
      .if(compare.missing("read"))
      .then()
      .else(operations.put("inner", "1"), operations.add("old", 4));
    const { results } = await keys
      .transaction({ ttlMs: minute, whileHeld: await client.lock("l") })
      .then(
        operations.add("new", 3),
        operations.get("read"),
        operations.put("plain", "1"),
        operations.put("own", "1", own),
        operations.add("own"),
        operations.persist("persisted"),
        operations.transaction(inner),
      );
    expect(results).toMatchObject([
      3n,
      { valueText: "1" },
      undefined,
      undefined,
      2n,
      undefined,
      { isTrue: false, results: [undefined, 5n] },
    ]);
    expect(await minutesOf(keys)).toEqual({
      new: 1,
      read: undefined,
      plain: 1,
      own: 5,
      persisted: undefined,
      inner: 1,
      old: 1,
    });
    expect(() => operations.transaction(client.transaction(own).then())).toThrow("outermost");
  }),
);

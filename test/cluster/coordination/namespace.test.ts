import { expect, test } from "bun:test";
import { KeyClient } from "../../../src/client/key-client.ts";
import { compare, operations } from "../../../src/client/kv-client.ts";
import { Namespace } from "../../../src/client/namespace.ts";
import { errorOf, onStage } from "./stage.ts";

const keysOf = (records) => records.map((record) => record?.keyText);
const neighbours = ["a", "app", "app.", "app0"];

test("a namespace has every call on keys", () => {
  expect(
    Object.getOwnPropertyNames(KeyClient.prototype).filter((name) => !(name in Namespace.prototype)),
  ).toEqual(["compact", "revisionBefore"]);
});

test(
  "keys and ranges stay within the namespace, and come back without its prefix",
  onStage(async ({ client }) => {
    for (const key of neighbours) await client.put(key, "outside");
    const app = client.namespace("app/");
    const revision = await app.put("a", "1", { ttlMs: 60_000 });
    await app.batch([{ type: "put", key: "b", value: "2" }]);
    await app.namespace("c/").putJson("d", { e: 1 });
    await app.putIfAbsent("f", "1");
    await app.compareAndSet("f", "1", "2");
    await app.putIfRevision("g", "1", 0);
    await app.increment("f");
    await app.update("f", (value) => `${value}!`);
    await app.updateBytes("f", (value) => value);
    await app.rename("f", "h");
    expect([await app.expire("g", 5000), await app.persist("g"), await app.delete("g")]).toEqual([
      true,
      true,
      true,
    ]);
    expect(keysOf(await client.scan({ prefix: "app/" }).toArray())).toEqual([
      "app/a",
      "app/b",
      "app/c/d",
      "app/h",
    ]);
    expect([
      await app.get("h"),
      await app.getJson("c/d"),
      await app.getBytes("b"),
      await app.count(),
    ]).toEqual(["3!", { e: 1 }, Uint8Array.of(50), 4]);
    const scanned = async (options) => keysOf(await app.scan(options).toArray()).join();
    expect(await scanned({})).toBe("a,b,c/d,h");
    expect(await scanned({ start: "b", reverse: true, limit: 2, keysOnly: true })).toBe("h,c/d");
    expect([
      await scanned({ prefix: "c" }),
      await scanned({ end: "b" }),
      await scanned({ end: "" }),
      await scanned({ revision }),
    ]).toEqual(["c/d", "a", "", "a"]);
    const found = [
      await app.getRecord("a"),
      await app.getRecord("a", { revision }),
      (await app.getStale("a")).value,
      ...(await app.getMany(["a"])),
      ...(await app.versions("a").toArray()),
    ];
    expect(found.map(({ keyText, valueText, expires }) => [keyText, valueText, expires > 0])).toEqual(
      Array(5).fill(["a", "1", true]),
    );
    for (const wrong of [
      () => app.deleteRange({}),
      () => app.getMany("ab"),
      () => app.get(undefined),
      () => app.lock(""),
    ])
      expect(await errorOf(wrong())).toBeInstanceOf(TypeError);
    expect(await app.deleteRange({ prefix: "" })).toBe(4);
    expect(keysOf(await client.scan().toArray())).toEqual(neighbours);
  }),
);

test(
  "a transaction of a namespace compares, reads and deletes only there",
  onStage(async ({ client }) => {
    for (const key of neighbours) await client.put(key, "outside");
    const app = client.namespace("app/");
    const inner = app.transaction().then(operations.range({}));
    const answer = await app
      .transaction()
      .if(compare.missing("a"), compare.missing({}))
      .then(
        operations.put("a", "1"),
        operations.get("a"),
        operations.count({ start: "a" }),
        operations.transaction(inner),
        operations.deleteRange({ prefix: "" }, { returnsPrevious: true }),
      );
    const a = { keyText: "a", valueText: "1" };
    expect(answer).toMatchObject({
      isTrue: true,
      results: [undefined, a, 1, { results: [{ records: [a] }] }, [a]],
    });
    expect(keysOf(await client.scan().toArray())).toEqual(neighbours);
    expect(() => client.transaction().then(operations.transaction(inner))).toThrow("another namespace");
  }),
);

test(
  "watches, locks and elections of a namespace",
  onStage(async ({ client }) => {
    const app = client.namespace("app/");
    const [all, one] = [app.watch({ previous: true }), app.watch({ key: "b" })];
    await Promise.all([all.started, one.started]);
    expect(() => app.watch({ key: undefined })).toThrow(TypeError);
    for (const key of [...neighbours, "b", "app/a", "app/b", "app/b"]) await client.put(key, key);
    const seen = [];
    for await (const { events } of all)
      if (seen.push(keysOf([events[0], events[0].record, events[0].previous])) === 3) break;
    expect(seen).toEqual([
      ["a", "a", undefined],
      ["b", "b", undefined],
      ["b", "b", "b"],
    ]);
    const first = async (source) => {
      for await (const item of source) return item;
    };
    expect((await first(one)).events).toMatchObject([{ keyText: "b", valueText: "app/b" }]);
    expect(keysOf((await first(app.follow())).events)).toEqual(["a", "b"]);

    const lock = await app.lock("job");
    await client.lock("job", { waitMs: 0 });
    expect((await errorOf(client.lock("app/job", { waitMs: 0 }))).code).toBe("Locked");
    await app.put("a", "2", { whileHeld: lock });
    await lock.release();
    expect((await errorOf(app.put("a", "3", { whileHeld: lock }))).code).toBe("LockLost");
    await (await app.elect("chief", "one")).proclaim("two");
    const leader = { keyText: expect.stringMatching(/^chief\//), valueText: "two" };
    expect([await app.leaderOf("chief"), await first(app.observe("chief"))]).toMatchObject([leader, leader]);
  }),
);

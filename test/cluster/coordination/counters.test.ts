// Goal: array keys, counters, collections and transactions combine, and a counter's error says what has failed.
import { expect, test } from "bun:test";
import { z } from "zod";
import { compare, decodeKey, encodeKey, operations } from "../../../src/client/kv-client.ts";
import { World } from "../../support/simulated/world.ts";
import { shellOf } from "./shell.ts";
import { errorOf, onStage } from "./stage.ts";

function atLevel(levelMax, run) {
  const world = new World(1, 1);
  for (const machine of world.machines) machine.start({ levelMax });
  return world.wait(run(world.client()));
}

test(
  "an array is a key in increment, operations, compare and the prefix of a namespace",
  onStage(async ({ client }) => {
    const [key, prefix] = [["a/b", 7], ["a/b"]];
    const space = client.namespace(["t"]).namespace([1]);
    await client.increment(["t", 1, ...key]);
    await space.increment(key, 1, { ttlMs: 60_000 });
    await client.transact((tx) => tx.namespace(["t", 1]).increment(key));
    const { results } = await space
      .transaction()
      .if(compare.numberOf(key).is(3), compare.keysOf({ prefix }).is(1), compare.missing({ start: ["b"] }))
      .then(
        operations.put(["a/b", 10], ""),
        operations.add(key),
        operations.range({ prefix, after: key }),
        operations.deleteRange({ start: ["a/b", 8], end: ["a/b", 11] }),
      );
    expect([results[1], results[2].records.map(({ keyText }) => decodeKey(keyText)), results[3]]).toEqual([
      4n,
      [["a/b", 10]],
      1,
    ]);
    expect(await client.get(encodeKey(["t", 1, ...key]))).toBe("4");
    for (const make of [
      () => client.namespace([]),
      () => operations.deleteRange({ prefix: [] }),
      () => compare.exists([]),
    ])
      expect(make).toThrow("empty array");
    expect(await errorOf(client.get(key))).toBeInstanceOf(TypeError);
  }),
);

test(
  "callers that take from one quota and insert a job have no conflict, and write nothing beyond the bound",
  onStage(async ({ client, program }) => {
    const clients = [client, (await program()).client];
    let runs = 0;
    const submit = (own, id) =>
      own.transact((tx) => {
        runs++;
        tx.collection(own.collection("jobs/")).put(["acme", id], { id });
        tx.collection(own.collection("used/", z.number())).increment(["acme"], 1, { max: 20 });
      });
    const calls = await Promise.allSettled(
      Array.from({ length: 50 }, (_, id) => submit(clients[id % 2], id)),
    );
    expect([runs, await client.count({ prefix: "jobs/" }), await client.get("used/acme")]).toEqual([
      50,
      20,
      "20",
    ]);
    expect(calls.at(-1).reason).toMatchObject({ code: "ErrOutOfBounds", outcome: "done", key: "used/acme" });
  }, 3),
);

test(
  "each increment of a transaction has its own bounds, also if the key is overwritten afterwards",
  onStage(async ({ client }) => {
    const afterwards = [
      (tx) => tx.increment("a", -2),
      (tx) => tx.put("a", "0"),
      (tx) => tx.delete("a"),
      (tx) => tx.deleteRange({ prefix: "" }),
      (tx) => tx.get("a"),
      (tx) => tx.get("a").catch(() => {}),
    ];
    for (const then of afterwards) {
      const call = client.transact(async (tx) => {
        tx.increment("a", 2, { max: 1 });
        await then(tx);
        tx.put("b", "");
      });
      expect(await errorOf(call)).toMatchObject({ code: "ErrOutOfBounds", key: "a" });
    }
    expect(await client.count()).toBe(0);
  }),
);

test(
  "a read after an increment sees the sum and the TTL, and conflicts as any read does",
  onStage(async ({ client }) => {
    const sums = [];
    await client.transact(async (tx) => {
      tx.increment("a", 2, { ttlMs: 60_000 });
      if (sums.push(await tx.get("a")) === 1) await client.increment("a", 5);
      await tx.modify("a", (sum) => `${sum}0`);
    });
    expect(sums).toEqual(["2", "7"]);
    expect(await client.getRecord("a")).toMatchObject({ valueText: "70", expires: expect.any(Number) });
  }),
);

test(
  "a collection counts only if its schema takes numbers",
  onStage(async ({ client }) => {
    const stock = client.collection("stock/", z.number().min(10));
    expect(await stock.increment(["tea"], 12, { min: 10 })).toBe(12n);
    expect(await stock.get(["tea"])).toBe(12);
    const jobs = client.collection("jobs/", z.object({}));
    for (const call of [jobs.increment("a"), client.transact((tx) => tx.collection(jobs).increment("a"))])
      expect((await errorOf(call)).message).toContain("collection of numbers");
  }),
);

const within = { min: -1, max: 1 };
const failing = (client, ...last) =>
  client
    .transaction()
    .if(compare.exists("missing"))
    .then(operations.add("first", 1, within))
    .else(operations.add("second", 1, within), operations.transaction(client.transaction().then(...last)));

test(
  "a failed transaction names the key and the bound",
  onStage(async (stage) => {
    const { client } = stage;
    await client.put("n/text", "x");
    const whileHeld = await client.lock("lock");
    const test = (keys) =>
      operations.transaction(client.transaction().if(compare.numberOf(keys).is(1)).then());
    const rows = [
      [operations.add("n/a", 2, within), "n/a", /at the key "n\/a".*would be above max 1$/],
      [operations.add("n/a", -2, within), "n/a", /would be below min -1$/],
      [operations.add("n/text"), "n/text", /"n\/text".*not a decimal number/],
      [test("n/text"), "n/text", /"n\/text".*not a decimal number/],
      [test({ prefix: "n/" }), undefined, /range that begins with "n\/"/],
    ];
    for (const [operation, key, text] of rows)
      for (const options of [{}, { whileHeld }, { ttlMs: 1000 }]) {
        const error = await errorOf(failing(client, operation).run(options));
        expect([error.key, error.message]).toEqual([key, expect.stringMatching(text)]);
      }
    const { err } = await shellOf(stage)("txn", "increment a --max 1\nincrement b 2 --min 0 --max 1");
    expect(err).toContain('at the key "b", and nothing was changed: the sum would be above max 1');
  }),
);

test("below level 10, the error names the key only if no other can be the cause", () =>
  atLevel(9, async (client) => {
    const error = await errorOf(failing(client, operations.add("a", 2, within)));
    expect([error.code, error.key]).toEqual(["ErrOutOfBounds", undefined]);
    const sole = await errorOf(client.transact((tx) => [tx.put("b", ""), tx.increment("a", 2, { max: 1 })]));
    expect([sole.key, sole.message]).toEqual(["a", expect.stringMatching(/above max 1$/)]);
  }));

test.each([
  [8, 2],
  [9, 1],
  [10, 1],
])("at level %d, a counter gets its TTL with %d writes, and later writes stay behind it", (level, writes) =>
  atLevel(level, async (client) => {
    const whileHeld = await client.lock("lock");
    for (const options of [{}, { whileHeld }]) {
      const revision = await client.put("a", "1");
      expect(await client.increment("a", 1, { ttlMs: 60_000, ...options })).toBe(2n);
      expect(await client.getRecord("a")).toMatchObject({
        modified: revision + writes,
        expires: expect.any(Number),
      });
    }
    const other = client.duplicate();
    await Promise.all([other.increment("b", 1, { ttlMs: 60_000 }), other.put("b", "last")]);
    expect(await client.get("b")).toBe("last");
  }),
);

test.each([
  [9, "if the key has no TTL, it never expires"],
  [10, "; the key has no TTL, so it never expires"],
])("at level %d, a counter without a TTL that stands at its bound says why it stays refused", (level, text) =>
  atLevel(level, async (client) => {
    const attempt = () => errorOf(client.increment("a", 1, { max: 5, ttlMs: 60_000 }));
    await client.put("a", "5");
    expect((await attempt()).message).toContain(text);
    await client.expire("a", 60_000);
    expect((await attempt()).message.includes("TTL")).toBe(level === 9);
  }),
);

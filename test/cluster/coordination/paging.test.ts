// Goal: every call of a collection takes arrays, and pages neither lose nor repeat a key, also among invalid values.
import { expect, test } from "bun:test";
import { z } from "zod";
import { operations } from "../../../src/client/kv-client.ts";
import { eachSeedLater } from "../../support/seed.ts";
import { errorOf, onStage } from "./stage.ts";

const keysOf = (rows) => rows.map((row) => row.keyText ?? row.key);

test(
  "a range of a transaction continues after a key, also in a namespace",
  onStage(async ({ client }) => {
    const app = client.namespace("app/");
    for (const key of ["a", "b", "c", "d"]) await app.put(key, "");
    const { results } = await app.transaction().then(operations.range({ after: "a", limit: 2 }));
    expect([keysOf(results[0].records), results[0].hasMore]).toEqual([["b", "c"], true]);
  }),
);

test(
  "every call of a collection takes an array",
  onStage(async ({ client }) => {
    const all = client.namespace("app/").collection(["n", "x/y"], z.number());
    const live = await all.cache({ prefix: ["a"] });
    for (const tenant of ["ab", "a/b"]) await all.put([tenant, 1], 0);
    const revision = await all.put(["a", 10], 1);
    expect(await client.get("app/n/x~1y/a/~b10")).toBe("1");
    expect(await all.getEntry(["a", 10n])).toEqual({ key: "a/~b10", value: 1, revision });
    expect(await all.putIfRevision(["a", 10], 2, revision, { replace: true })).toBe(true);
    expect(await all.putIfAbsent(["a", 9], 3)).toBe(true);
    expect(await all.modify(["a", 9], (n) => n! + 1)).toMatchObject({ key: "a/~a9", value: 4 });
    await all.register(["a", -1], 5);
    await live.waitFor(await all.update(["a", 9], (n) => n! + 2));
    expect([[...live.values()], live.get(["a", 9]), live.has(["a", 8])]).toEqual([[5, 6, 2], 6, false]);
    expect(await all.getMany([["a", 10], "none", "a/~a9"])).toEqual([2, undefined, 6]);
    expect(await all.getMany([["a", 10]], { revision })).toEqual([1]);
    expect(await all.count({ start: ["a", 0], end: ["a", 10] })).toBe(1);
    expect(keysOf(await all.scan({ prefix: ["a"], after: ["a", 9] }).toArray())).toEqual(["a/~b10"]);

    await client.transact(async (tx) => {
      const own = tx.collection(all);
      own.put(["a", 11], (await own.get(["a", 9]))!);
      await own.modify(["a", 11], (n) => n! + 1);
      own.delete(["a", 9]);
      own.deleteRange({ prefix: ["ab"] });
      expect(
        await own.getMany([
          ["a", 9],
          ["a", 11],
        ]),
      ).toEqual([undefined, 7]);
      expect(await own.getEntry(["a", 11])).toMatchObject({ key: "a/~b11" });
      expect(await own.count({ prefix: ["a"] })).toBe(3);
      expect(keysOf(await own.scan({ prefix: ["a"], after: ["a", 10] }).toArray())).toEqual(["a/~b11"]);
    });
    expect([await all.delete(["a", 11]), await all.deleteRange({ prefix: ["a"], start: ["a", 0] })]).toEqual([
      true,
      1,
    ]);
    expect(keysOf(await all.scan().toArray())).toEqual(["a/~Z8-1", "a~1b/~a1"]);
    for (const call of [all.get([]), all.getMany("a"), all.deleteRange({ prefix: [undefined!] })])
      expect(await errorOf(call)).toBeInstanceOf(TypeError);
    expect(() => all.scan({ cursor: "a" } as object)).toThrow("after");
    expect(await errorOf(client.deleteRange({ prefix: "app/", after: "z" } as object))).toBeInstanceOf(
      TypeError,
    );
  }),
);

test("each scan continues after a key, and its limit counts only valid values", () =>
  eachSeedLater(6, (prng) =>
    onStage(async ({ client }) => {
      const keys = ["", "a", "a\0", "a/", "b", ...Array.from({ length: 30 }, (_, at) => `c${at + 10}`)];
      const valid = keys.filter(() => prng.chance(1, 3));
      // Large values make the server end a page before the limit.
      const padding = " ".repeat(prng.pick([0, 200_000]));
      for (const key of keys)
        await client.put(`p/${key}`, (valid.includes(key) ? "1" : prng.pick(["{", "true"])) + padding);
      await client.batch(["p.", "p0"].map((key) => ({ type: "put", key, value: "1" })));
      const [space, numbers] = [client.namespace("p/"), client.collection("p/", z.number())];
      for (let round = 0; round < 12; round++) {
        const [reverse, limit, end] = [prng.chance(1, 2), prng.int(1, 8), prng.pick(["c20", "z"])];
        const after = prng.pick([undefined, "", "aa", "zz", prng.pick(keys), prng.pick(keys)]);
        const options = { reverse, limit, end, after };
        const reached = (reverse ? keys.toReversed() : keys).filter(
          (key) => key < end && (after === undefined || (reverse ? key < after : key > after)),
        );
        const inTransaction = (scan) => client.transact((tx) => scan(tx).toArray());
        expect(keysOf(await space.scan(options).toArray())).toEqual(reached.slice(0, limit));
        expect(keysOf(await inTransaction((tx) => tx.namespace("p/").scan(options)))).toEqual(
          reached.slice(0, limit),
        );

        const page = reached.filter((key) => valid.includes(key)).slice(0, limit);
        const passed = page.length < limit ? reached : reached.slice(0, reached.indexOf(page.at(-1)!));
        const invalid = passed.filter((key) => !valid.includes(key)).map((key) => `p/${key}`);
        const reported: unknown[] = [];
        const skipping = { ...options, onInvalid: ({ key }) => void reported.push(key) };
        expect(keysOf(await numbers.scan(skipping).toArray())).toEqual(page);
        expect(keysOf(await inTransaction((tx) => tx.collection(numbers).scan(skipping)))).toEqual(page);
        expect(reported).toEqual([...invalid, ...invalid]);
      }
    })(),
  ));

test(
  "a scan that skips values stays at its revision",
  onStage(async ({ client }) => {
    await client.batch(["{", "{", "{", "1"].map((value, at) => ({ type: "put", key: `n/${at}`, value })));
    const scan = client.collection("n/").scan({ limit: 1, onInvalid: () => void client.delete("n/3") });
    expect(keysOf(await scan.toArray())).toEqual(["3"]);
    expect(await client.get("n/3")).toBeUndefined();
  }),
);

test(
  "a watch of a collection yields values, and ends at an invalid one unless onInvalid skips it",
  onStage(async ({ client }) => {
    const numbers = client.collection("n/", z.number());
    const from = await numbers.put(["a", 1], 1);
    await numbers.put(["ab", 1], 0);
    await numbers.put(["a", 1], 2);
    await client.put("n/a/~a1", "true");
    await numbers.put(["a", 1], 3);
    const last = (await numbers.delete(["a", 1])) && from + 5;
    const eventsOf = async (options) => {
      const all: unknown[] = [];
      for await (const { revision, events } of numbers.watch({ from, ...options })) {
        all.push(...events);
        if (revision === last) break;
      }
      return all;
    };
    const [key, codes] = ["a/~a1", [] as string[]];
    expect(
      await eventsOf({ prefix: ["a"], previous: true, onInvalid: ({ code }) => codes.push(code) }),
    ).toStrictEqual([
      { type: "put", key, value: 1 },
      { type: "put", key, value: 2, previous: 1 },
      { type: "put", key, value: 3 },
      { type: "delete", key, previous: 3 },
    ]);
    expect(codes).toEqual(["NotValid", "NotValid"]);
    expect(await errorOf(eventsOf({ key: ["a", 1] }))).toMatchObject({ code: "NotValid", key: "n/a/~a1" });
    expect(() => numbers.watch({ key: undefined! })).toThrow(TypeError);
    expect(await errorOf(numbers.getMany([["a", 1]], { revision: from + 3 }))).toMatchObject({
      code: "NotValid",
    });
  }),
);

import { expect, spyOn, test } from "bun:test";
import { z } from "zod";
import { deleteKey } from "../../../src/client/kv-client.ts";
import { errorOf, onStage } from "./stage.ts";

const Flag = z.object({ percent: z.number() });

test(
  "a collection stores ordinary JSON, and returns plain objects",
  onStage(async ({ client }) => {
    const flags = client.namespace("app/").collection("flags/", Flag);
    await client.put("app/flags0", "outside");
    const revision = await flags.put("a", { percent: 1 }, { ttlMs: 60_000 });
    expect(await client.getRecord("app/flags/a")).toMatchObject({
      valueText: '{"percent":1}',
      expires: expect.any(Number),
    });
    const entry = { key: "a", value: { percent: 1 }, revision };
    expect([await flags.getEntry("a"), await flags.scan().toArray(), await flags.get("b")]).toStrictEqual([
      entry,
      [entry],
      undefined,
    ]);
    expect(await flags.putIfAbsent("a", { percent: 2 })).toBe(false);
    for (const isWritten of [true, false])
      expect(await flags.putIfRevision("a", { percent: 3 }, revision, { ttlMs: "none", replace: true })).toBe(
        isWritten,
      );
    expect(await flags.get("a", { revision })).toEqual({ percent: 1 });
    await flags.putIfAbsent("b", { percent: 2 });
    expect([
      await flags.count(),
      await flags.delete("a"),
      await flags.deleteRange({ prefix: "" }),
      await client.count(),
    ]).toEqual([2, true, 1, 1]);
    for (const value of [null, 0, false, ""]) {
      await client.collection("any/").put("a", value);
      expect(await client.collection("any/").get("a")).toBe(value);
    }
  }),
);

test(
  "concurrent updates all count, and deleteKey deletes the key",
  onStage(async ({ client, program }) => {
    const both = [client, (await program()).client].map((each) => each.collection("flags/", Flag));
    await Promise.all(
      [...both, ...both].map((flags) => flags.update("a", (flag) => ({ percent: (flag?.percent ?? 0) + 1 }))),
    );
    expect(await both[0].get("a")).toEqual({ percent: 4 });
    await both[0].update("a", () => deleteKey);
    expect(await client.count()).toBe(0);
  }),
);

test(
  "nothing is written that cannot be read, and wrong arguments are refused",
  onStage(async ({ client }) => {
    const dates = client.collection("d/", z.date());
    const date = new Date(0);
    const writes = [
      dates.put("a", date),
      dates.putIfAbsent("a", date),
      dates.putIfRevision("a", date, 0),
      dates.update("a", () => date),
      dates.register("a", date),
    ];
    for (const error of await Promise.all(writes.map(errorOf)))
      expect(error).toMatchObject({ code: "NotValid", outcome: "refused", key: "d/a" });
    expect(
      (
        await errorOf(
          client
            .collection(
              "d/",
              z.number().refine(async () => true),
            )
            .put("a", 1),
        )
      ).message,
    ).toContain("asynchronous");
    const wrong = [
      dates.get(undefined),
      dates.put("a", undefined),
      dates.update("a", 1),
      client.collection("any/").put("a", { users: [Promise.resolve("ada")] }),
      dates.cache({ onInvalid: 1 }),
      dates.cache({ onDelay: 1 }),
      dates.cache().then((cache) => cache.onChange(undefined)),
      dates.cache("a"),
      dates.deleteRange({}),
      client.register("a", "", { ttl: 10 }),
    ];
    for (const error of await Promise.all(wrong.map(errorOf))) expect(error).toBeInstanceOf(TypeError);
    expect(() => client.collection("a/", { percent: z.number() })).toThrow("Standard Schema");
    expect(() => dates.scan({ keysOnly: true })).toThrow("keysOnly");
    expect(await client.count()).toBe(0);
  }),
);

test.each([
  ['{"percent":"1"}', "NotValid"],
  ["\x1b{", "NotJson"],
  ["", "NotJson"],
  [Uint8Array.of(255), "NotJson"],
])("the stored value %j fails each read, and a cache survives it", (stored, code) =>
  onStage(async ({ client, sleep }) => {
    const flags = client.collection("flags/", Flag);
    await flags.put("b", { percent: 1 });
    const seen = [];
    const live = await flags.cache({
      onInvalid: ({ key, code }) => seen.push([key, code, JSON.stringify(live)]),
    });
    live.onChange(({ events }) => seen.push(...events));
    await client.batch([
      { type: "put", key: "flags/b", value: stored },
      { type: "put", key: "flags/a", value: '{"percent":2}' },
    ]);
    const reads = [
      flags.get("b"),
      flags.getEntry("b"),
      flags.scan().toArray(),
      flags.update("b", (flag) => flag),
    ];
    for (const error of await Promise.all(reads.map(errorOf)))
      expect(error).toMatchObject({
        code,
        key: "flags/b",
        message: expect.stringMatching(/^Cannot \w+ "flags\/b": [ -~]+$/),
      });
    using warning = spyOn(process, "emitWarning").mockImplementation(() => {});
    expect([...(await flags.cache()).keys()]).toEqual(["a"]);
    expect(warning.mock.calls.map(([, { code }]) => code)).toEqual(["KVRAFT_INVALID_VALUE"]);
    await flags.delete("b");
    await sleep(100);
    expect(seen).toEqual([
      ["flags/b", code, '{"a":{"percent":2},"b":{"percent":1}}'],
      { type: "put", key: "a", value: { percent: 2 } },
      { type: "delete", key: "b" },
    ]);
    expect([[...live], live.size, live.isCurrent]).toEqual([[["a", { percent: 2 }]], 1, true]);
  })(),
);

test(
  "the error of a call for one key has the whole key",
  onStage(async ({ client, world }) => {
    const app = client.namespace("app/");
    const keysOf = async (...calls) => (await Promise.all(calls.map(errorOf))).map(({ key }) => key);
    await app.put("a", Uint8Array.of(255));
    const whileHeld = { key: "lock", fence: 1 };
    expect(
      await keysOf(
        app.getJson("a"),
        app.increment("a"),
        app.update("a", String),
        app.get("a", { revision: 99 }),
        app.delete("a", { whileHeld }),
      ),
    ).toEqual(Array(5).fill("app/a"));
    world.machines[0].crash();
    const brief = { timeoutMs: 20 };
    expect(
      await keysOf(
        app.get("a", brief),
        app.put("a", "", brief),
        app.getStale("a", brief),
        app.register("a", "", brief),
      ),
    ).toEqual(Array(4).fill("app/a"));
    const two = ["a", "b"].map((key) => ({ type: "delete", key }));
    expect(await keysOf(app.batch(two, brief), app.count(brief))).toEqual([undefined, undefined]);
  }),
);

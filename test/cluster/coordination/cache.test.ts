import { expect, test } from "bun:test";
import { errorOf, onStage } from "./stage.ts";

const puts = (entries) => Object.entries(entries).map(([key, value]) => ({ type: "put", key, value }));

test(
  "a cache is a map of its range, and a listener sees only whole revisions",
  onStage(async ({ client, sleep }) => {
    await client.batch(puts({ "s/b": "0", "s/a": "0", t: "0" }));
    const cache = await client.namespace("s/").cache();
    const seen = [];
    const stop = cache.onChange(({ revision }) =>
      seen.push([revision, cache.revision, [...cache].join(" ")]),
    );
    const loop = cache.values();
    loop.next();
    const revision = await client.batch(puts({ "s/a": "1", "s/b": "1" }));
    await client.put("t", "1");
    await sleep(6000);
    expect(seen).toEqual([[revision, revision, "a,1 b,1"]]);
    expect([...loop]).toEqual(["0"]);
    stop();
    for (const byte of [0xfe, 0xff]) await client.namespace("s/").put(Uint8Array.of(byte), `${byte}`);
    await client.expire("s/a", 10);
    await sleep(500);
    expect([cache.size, cache.has("a"), cache.get(Uint8Array.of(0xfe)), seen.length]).toEqual([
      3,
      false,
      "254",
      1,
    ]);
    cache.close();
    await client.put("s/b", "2");
    expect([cache.isCurrent, await cache.ended, cache.get("b")]).toEqual([false, undefined, "1"]);
  }),
);

test(
  "a cache says when it is cut off, and reloads after a compaction, also through a second outage",
  onStage(async ({ client, program, sleep }) => {
    await client.batch(puts({ "s/same": "0", "s/gone": "0", "s/changed": "0" }));
    const reader = await program();
    const delays = [];
    let resume;
    const onDelay = (reason) => delays.push(reason === undefined);
    const cache = await reader.client.cache({ prefix: "s/", timeoutMs: 500, onDelay });
    const seen = [];
    cache.onChange(({ events }) => {
      seen.push(events.map(({ type, keyText }) => `${type} ${keyText}`));
      resume = reader.holdAnswers();
    });
    resume = reader.holdAnswers();
    await sleep(4000);
    await client.delete("s/gone");
    for (const value of "123") await client.put("s/changed", value);
    await client.compact();
    expect([cache.isCurrent, cache.size, delays]).toEqual([false, 3, [false]]);
    resume();
    await sleep(5000);
    expect([cache.isCurrent, seen]).toEqual([false, [["put s/changed", "delete s/gone"]]]);
    resume();
    await sleep(4000);
    expect([cache.isCurrent, delays.at(-1), [...cache.values()]]).toEqual([true, true, ["3", "0"]]);
    await reader.client.close();
    expect(await cache.ended).toBeUndefined();
  }),
);

test(
  "above maxBytes a cache is refused, or ends with its last whole revision",
  onStage(async ({ client }) => {
    const reasons = [];
    const cache = await client.cache({ maxBytes: 1000, onDelay: (reason) => reasons.push(reason) });
    for (const letter of "xyz") await client.put("a", letter.repeat(600));
    await client.batch(puts({ a: "new", b: "x".repeat(600) }));
    expect(await cache.ended).toMatchObject({ code: "ErrTooLarge" });
    expect([cache.isCurrent, [...cache.values()], reasons]).toEqual([
      false,
      ["z".repeat(600)],
      [expect.stringContaining("raise maxBytes")],
    ]);
    expect((await errorOf(client.cache({ maxBytes: 1000 }))).code).toBe("ErrTooLarge");
    expect((await errorOf(client.cache({ signal: AbortSignal.abort() }))).code).toBe("Aborted");
    for (const wrong of ["a/", { prefx: "a" }, { key: "a" }, { maxBytes: 0 }, { onChange() {} }])
      expect(await errorOf(client.cache(wrong))).toBeInstanceOf(TypeError);
  }),
);

test.each([
  ["another value at the same revision", { "s/a": "other", "s/b": "lost" }],
  ["a missing key", { "s/a": "lost" }],
  ["one more key", { "s/a": "lost", "s/b": "lost", "s/c": "other" }],
])("a cache reloads when its server was set back and has passed it, with %s", (_, rewritten) =>
  onStage(async ({ world, client, program, sleep }) => {
    const [machine] = world.machines;
    await client.put("s/kept", "0");
    await sleep(500);
    const copy = machine.disk.copy();
    await client.batch(puts({ "s/a": "lost", "s/b": "lost" }));
    const reader = await program();
    const cache = await reader.client.cache({ prefix: "s/" });
    const seen = [];
    cache.onChange(() => seen.push(Object.fromEntries(cache)));
    const resume = reader.holdAnswers();
    machine.crash();
    machine.disk = copy;
    machine.start();
    const writer = world.client();
    await writer.batch(puts(rewritten));
    await writer.put("s/later", "0");
    resume();
    await sleep(5000);
    // No listener sees the two histories mixed.
    expect([cache.isCurrent, seen]).toEqual([true, [{ ...rewritten, "s/kept": "0", "s/later": "0" }]]);
  })(),
);

test(
  "after an ordinary outage, a cache gets each revision that it has missed",
  onStage(async ({ client, program, sleep }) => {
    await client.put("s/a", "0");
    const reader = await program();
    const cache = await reader.client.cache({ prefix: "s/" });
    await client.put("s/timed", "0", { ttlMs: 60_000, lease: await client.leases.grant({ ttlMs: 60_000 }) });
    await sleep(100);
    const seen = [];
    cache.onChange(() => seen.push(cache.get("s/a")));
    const resume = reader.holdAnswers();
    await sleep(4000);
    for (const value of "123") await client.put("s/a", value);
    resume();
    await sleep(4000);
    expect([cache.isCurrent, seen]).toEqual([true, ["1", "2", "3"]]);
  }),
);

test(
  "the reads of a cache that a failure has ended throw, until the program handles the end",
  onStage(async ({ client, sleep }) => {
    await client.put("a", "1");
    const options = { maxBytes: 1000, onDelay() {} };
    const [plain, typed] = [await client.cache(options), await client.collection("").cache(options)];
    expect([...typed]).toEqual([["a", 1]]);
    await client.put("a", "1".repeat(1000));
    await sleep(100);
    const reads = [
      (cache) => cache.get("a"),
      (cache) => cache.has("a"),
      (cache) => cache.size,
      (cache) => [...cache],
    ];
    for (const cache of [plain, typed]) {
      for (const read of reads) expect(() => read(cache)).toThrow(/gets no more changes.*maxBytes.*"ended"/);
      expect([cache.isCurrent, Bun.inspect(cache)]).toEqual([false, expect.stringContaining("maxBytes")]);
      expect(await cache.ended).toMatchObject({ code: "ErrTooLarge" });
      expect(`${cache.get("a")}`).toBe("1");
    }
  }),
);

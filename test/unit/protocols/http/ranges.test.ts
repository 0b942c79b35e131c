import { expect, test } from "bun:test";
import { HttpWorld } from "./http-world.ts";

// Goal: counts, reverse lists, stale reads, the deletion of a prefix, times and charsets are as the manual says.

async function start(count: number, keys: readonly string[]) {
  const world = await HttpWorld.start(count);
  const client = world.client();
  const revision = await world.wait(client.batch(keys.map((key) => ({ type: "put", key, value: "v" }))));
  return { world, client, revision, json: async (line: string) => (await world.ask(line)).json };
}

test("a reverse list has the rows of the forward list, with any bounds and any size of a page", async () => {
  const many = Array.from({ length: 70 }, (_, at) => `l/b/${at}`);
  const { json } = await start(1, ["k", "l/", "l/a", "l/b", "l/b/", ...many, "l/b0", "l/c/d/e", "l/d", "m"]);
  const rowsOf = async (query: string, order: 1 | -1) => {
    const keys: string[] = [];
    for (let next = `/v1/kv?${query}`; next !== undefined;) {
      const page = await json(`GET ${next}`);
      const keysOf = (rows = []) => rows.map(({ key }) => key);
      const inOrder = (some) => (order === 1 ? some.toSorted() : some.toSorted().reverse());
      expect(keysOf(page.records)).toEqual(inOrder(keysOf(page.records)));
      keys.push(...inOrder([...keysOf(page.records), ...keysOf(page.folders)]));
      next = page.next;
    }
    return keys;
  };
  for (const range of [
    "",
    "prefix=l/&separator=/",
    "separator=/",
    "prefix=l/&start=l/b/5%00&end=l/d&separator=/",
  ]) {
    const forward = await rowsOf(range, 1);
    expect(forward.length).toBeGreaterThan(2);
    for (const limit of range === "" ? [30] : [1, 2, 1000])
      expect(await rowsOf(`${range}&reverse=1&limit=${limit}`, -1)).toEqual(forward.toReversed());
  }
});

test("a list in columns has the page of JSON, and only a client that asks for exactly that form gets it", async () => {
  const { world, client, json } = await start(1, ["a", "c", "d"]);
  await world.wait(client.put("b\n", Uint8Array.of(0xff, 10, 0), { ttlMs: 600_000 }));
  await world.wait(client.put("c", ""));
  const type = "application/vnd.kvraft.columns";
  const ask = (query: string, Accept = type) => world.ask(`GET /v1/kv?${query}`, { headers: { Accept } });
  const [answer, { records, ...page }] = [await ask("limit=3"), await json("GET /v1/kv?limit=3")];
  const [, line, bytes] = /^(.*?)\n(.*)$/s.exec(answer.body);
  const column = (name: string) => records.map((record) => record[name] ?? null);
  expect([answer.header("Content-Type"), answer.header("Kvraft-Revision")]).toEqual([
    type,
    `${page.revision}`,
  ]);
  expect([page.more, column("expires")]).toEqual([true, [null, expect.any(String), null]]);
  expect(JSON.parse(line)).toEqual({
    ...page,
    columns: {
      keyBytes: [1, 2, 1],
      valueBytes: [1, 3, 0],
      ...Object.fromEntries(
        ["created", "modified", "count", "lease", "expires"].map((name) => [name, column(name)]),
      ),
    },
  });
  expect(bytes).toBe("avb\n\xff\n\0c");
  for (const [query, accept] of [
    ["keys=1"],
    ["count=1"],
    ["separator=/"],
    ["separators=/"],
    ["", "*/*"],
    ["", `${type};q=0`],
  ])
    expect((await ask(query, accept)).header("Content-Type")).toBe("application/json");
});

test("after with reverse is refused, because it could mean either side of the key", async () => {
  const { world, json } = await start(1, ["a", "b", "c"]);
  for (const query of ["after=b&reverse=1", "after=b&reverse=1&separator=/", "after=&reverse=1"]) {
    const { status, json } = await world.ask(`GET /v1/kv?${query}`);
    expect([status, JSON.stringify(json)]).toEqual([400, expect.stringMatching(/\bend\b.*\bstart\b/)]);
  }
  const keysOf = async (query: string) => (await json(`GET /v1/kv?${query}`)).records.map(({ key }) => key);
  expect(await keysOf("end=b&reverse=1")).toEqual(["a"]);
  expect(await keysOf("after=b&reverse=0")).toEqual(["c"]);
});

test("a range is counted, also in the past, and a prefix is deleted", async () => {
  const { world, revision, json } = await start(3, ["a/1", "a/2", "a/3", "b"]);
  expect(await json("GET /v1/kv?prefix=a/&count=1")).toEqual({
    revision,
    count: 3,
    records: [],
    more: false,
  });
  expect((await json("GET /v1/kv?after=a/1&end=b&count=1")).count).toBe(2);
  expect((await json("GET /v1/kv?count=1&limit=2")).error.message).toContain("count and limit");
  for (const query of ["", "?prefix=", "?prefix=&all=0"]) {
    const { status, json } = await world.ask(`DELETE /v1/kv${query}`);
    expect([status, json.error.message]).toEqual([400, expect.stringContaining("all=1")]);
  }
  const deletion = await json("DELETE /v1/kv?prefix=a/");
  expect(deletion).toEqual({ deleted: 3, revisions: [(await json("GET /v1/kv")).revision] });
  expect(await json("DELETE /v1/kv?prefix=a/")).toEqual({ deleted: 0, revisions: [] });
  expect(await json("DELETE /v1/kv?prefix=&all=1")).toEqual({ deleted: 1, revisions: [expect.any(Number)] });
  expect((await json("GET /v1/kv?count=1")).count).toBe(0);
  expect((await json(`GET /v1/kv?count=1&revision=${revision}`)).count).toBe(4);
});

test("a member without a majority answers stale reads with their age, and no others", async () => {
  const { world } = await start(3, ["a", "b"]);
  await world.run(200);
  const at = world.follower;
  for (const machine of world.machines) if (machine !== at) machine.crash();
  await world.skip(3);
  for (const [path, text] of [
    ["kv/a?", "v"],
    ["kv?reverse=1&limit=1&", '"key":"b"'],
    ["kv?count=1&", '"count":2'],
    ["history/a?", '"value":"v"'],
    ["kv/none?", "ErrNoKey"],
  ]) {
    const answer = await world.ask(`GET /v1/${path}stale=1`, { at });
    expect(answer.body).toContain(text!);
    expect(Number(answer.header("Kvraft-Age-Ms"))).toBeWithin(2_000, 6_000);
  }
  expect(await world.statusOf("GET /v1/kv/a?stale=0", { at })).toBe(503);
});

test("text names its charset, and only LF ends a line of the event stream", async () => {
  const { world, client } = await start(1, ["first"]);
  const values = ["Müller\u0085\u2028\u2029", "\u2028".repeat(140_000)];
  const stream = await world.send("GET /v1/watch").has("progress");
  for (const value of values) await world.wait(client.put("name", value));
  await stream.has("}\n\r\n1\r\n\n");
  expect(stream.header("Content-Type")).toBe("text/event-stream; charset=utf-8");
  expect(stream.events.map(({ value }, at) => value === values[at])).toEqual([true, true]);
  expect(/\xc2\x85|\xe2\x80[\xa8\xa9]/.test(stream.received)).toBe(false);
  expect((await world.ask("GET /v1/kv/name")).header("Content-Type")).toBe(
    "application/octet-stream; charset=utf-8",
  );
});

test("a version has its time, also after an outage, until its revision is compacted", async () => {
  const { world, client, json } = await start(1, ["a"]);
  const timesMs = [world.clock.wallMs()];
  const ages = async () =>
    (await json("GET /v1/history/a")).versions
      .reverse()
      .map(({ time }, at) => time && Math.abs(Date.parse(time) - timesMs[at]!) < 1_000);
  expect(await ages()).toEqual([true]);
  await world.skip(61);
  await world.wait(client.put("a", "2"));
  timesMs.push(world.clock.wallMs());
  expect(await ages()).toEqual([true, true]);
  await world.stop();
  world.clock.run(3_600_000);
  world.serve(world.machines[0]!);
  await world.skip(62);
  await world.wait(client.put("a", "3"));
  timesMs.push(world.clock.wallMs());
  expect(await ages()).toEqual([true, true, true]);
  await world.wait(client.put("b", ""));
  await world.wait(client.compact());
  expect(await ages()).toEqual([undefined]);
});

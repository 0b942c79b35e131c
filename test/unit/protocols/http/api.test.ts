import { afterAll, expect, test } from "bun:test";
import { routes } from "../../../../src/protocols/http/api/routes.ts";
import { HttpWorld } from "./http-world.ts";

// Goal: each route answers as docs/reference/http.md says. All requests go to a follower.

const world = await HttpWorld.start(3, {}, { keyBytes: 1000, valueBytes: 700_000 });
const client = world.client();
const json = async (line: string) => (await world.ask(line)).json;
const putAll = (keys: readonly string[], value = "v") =>
  world.wait(client.batch(keys.map((key) => ({ type: "put", key, value }))));
afterAll(() => expect(world.httpLog.filter((line) => !/^(info|debug)/.test(line))).toEqual([]));

test("a key is created, replaced, read with its metadata, and deleted", async () => {
  const created = await world.ask("PUT /v1/kv/a", { body: "1" });
  const replaced = await world.ask("PUT /v1/kv/a?ttl=1h", { body: "<script>\xff\0" });
  expect([created.status, replaced.status]).toEqual([201, 200]);
  const [first, later] = [created.json.revision, await putAll(["other"])];
  const got = await world.ask("GET /v1/kv/a");
  expect(got.body).toBe("<script>\xff\0");
  const numbers = ["Created", "Modified", "Count", "Revision"].map((name) =>
    Number(got.header(`Kvraft-${name}`)),
  );
  expect(numbers).toEqual([first, first + 1, 2, later]);
  expect([got.header("ETag"), replaced.header("ETag")]).toEqual([`"${first + 1}"`, `"${first + 1}"`]);
  expect(Date.parse(got.header("Kvraft-Expires")!) - world.clock.wallMs()).toBeWithin(3_590_000, 3_601_000);
  expect([got.header("Content-Type"), got.header("X-Content-Type-Options")]).toEqual([
    "application/octet-stream",
    "nosniff",
  ]);
  const head = await world.ask("HEAD /v1/kv/a");
  expect([head.header("Content-Length"), head.body]).toEqual(["10", ""]);
  expect((await world.ask(`GET /v1/kv/a?revision=${first}`)).body).toBe("1");
  expect(await world.statusOf("DELETE /v1/kv/a")).toBe(200);
  expect([await world.statusOf("DELETE /v1/kv/a"), await world.statusOf("GET /v1/kv/a")]).toEqual([404, 404]);
  expect(await json("GET /v1/history/a?limit=2")).toMatchObject({
    versions: [
      { type: "delete", key: "a" },
      { type: "put", valueBase64: "PHNjcmlwdD7/AA==" },
    ],
    more: true,
  });
});

test.each([
  ["", ""],
  ["x%2Fy", "x/y"],
  ["/x/../y+", "/x/../y+"],
  ["%ff%2541", "\xff%41"],
  ["\xc3\xa9", "\xc3\xa9"],
  ["00fe?encoding=hex", "\0\xfe"],
])("the path /v1/kv/%s names exactly its key", async (path, key) => {
  expect(await world.statusOf(`PUT /v1/kv/${path}`, { body: "here" })).toBe(201);
  expect(await world.wait(client.get(Buffer.from(key, "latin1")))).toBe("here");
});

test("of several writes with the same condition, only one succeeds", async () => {
  const race = async (headers: Record<string, string>) => {
    const all = world.machines.map((at) => world.send("PUT /v1/kv/c", { headers, at }));
    for (const each of all) await each.end();
    return all.sort((a, b) => a.status - b.status);
  };
  expect(await world.statusOf("PUT /v1/kv/c", { headers: { "If-Match": "*" } })).toBe(412);
  const first = await race({ "If-None-Match": "*" });
  const old = { "If-Match": first[0]!.header("ETag")! };
  const second = await race(old);
  expect([...first, ...second].map(({ status }) => status)).toEqual([201, 412, 412, 200, 412, 412]);
  const tag = second[0]!.header("ETag")!;
  expect(await world.statusOf("GET /v1/kv/c", { headers: { "If-None-Match": `"1", W/${tag}` } })).toBe(304);
  expect(await world.statusOf("GET /v1/kv/c", { headers: old })).toBe(412);
  expect(await world.statusOf("DELETE /v1/kv/c", { headers: old })).toBe(412);
  expect(await world.statusOf("DELETE /v1/kv/c", { headers: { "If-Match": "" } })).toBe(400);
  expect(await world.statusOf("DELETE /v1/kv/c", { headers: { "If-Match": tag } })).toBe(200);
});

test("the pages of a list show one revision, and each folder once", async () => {
  await putAll(["l/a", ...Array.from({ length: 100 }, (_, n) => `l/b/${n}`), "l/b0", "l/c/d/e", "l/d e"]);
  const first = await json("GET /v1/kv?prefix=l/&separator=/&keys=1&limit=2");
  expect(first).toMatchObject({ records: [{ key: "l/a" }], folders: [{ key: "l/b/" }], more: true });
  await putAll(["l/b1"]);
  const second = await json(`GET ${first.next}`);
  expect(second).toMatchObject({ records: [{ key: "l/b0" }], folders: [{ key: "l/c/" }] });
  expect(await json(`GET ${second.next}`)).toEqual({
    revision: first.revision,
    records: [{ key: "l/d e" }],
    folders: [],
    more: false,
  });
  expect(await json("GET /v1/kv?after=l/b1&end=l/d+e&limit=1")).toMatchObject({
    records: [{ key: "l/c/d/e", value: "v", count: 1 }],
    more: false,
  });
  expect((await json("GET /v1/kv?start=z&end=a")).records).toEqual([]);
});

test("a page ends after a mebibyte", async () => {
  await putAll(["big/1", "big/2", "big/3"], "x".repeat(600_000));
  const { records, more } = await json("GET /v1/kv?prefix=big/");
  expect([records.length, more]).toEqual([2, true]);
});

test("large JSON comes in pieces, which may cut through a character", async () => {
  const value = `\0${"😀".repeat(70_000)}"`;
  const revision = await putAll(["wide"], value);
  const list = await world.ask("GET /v1/kv?prefix=wide");
  expect(list.received).toContain("\\ud83d\r\n");
  const stream = await world.send(`GET /v1/watch?key=wide&from=${revision}`).has("}\n\r\n1\r\n\n");
  expect([list.json.records[0].value === value, stream.events[0].value === value]).toEqual([true, true]);
  stream.socket!.terminate();
});

test("a transaction has the JSON of kvraft txn", async () => {
  const body =
    '{"if":[{"type":"missing","key":"t"}],"then":[{"type":"put","key":"t","valueHex":"ff"}],"else":[{"type":"get","key":"t"}]}';
  expect((await world.ask("POST /v1/txn", { body })).json).toMatchObject({
    branch: "then",
    results: [{ ok: true }],
  });
  expect((await world.ask("POST /v1/txn", { body })).json).toMatchObject({
    branch: "else",
    results: [{ valueBase64: "/w==" }],
  });
  const failed = await world.ask("POST /v1/txn", { body: '{"then":[{"type":"increment","key":"t"}]}' });
  expect([failed.status, failed.json.error.code]).toEqual([409, "ErrNotNumber"]);
});

test("a transaction that fails at a counter names its key and its bound", async () => {
  const then = [1, 2].map((by) => ({ type: "increment", key: `bounded/${by}`, by, min: 0, max: 1 }));
  const { json } = await world.ask("POST /v1/txn", { body: JSON.stringify({ then }) });
  expect(json.error.message).toMatch(/"bounded\/2".*would be above max 1$/);
});

test("a transaction tests numbers, counts keys and bounds a counter, and an ambiguous one is refused", async () => {
  const ask = async (condition, fields = "") => {
    const body = `{"if":[${condition}],"then":[{"type":"increment","key":"n/a"${fields}}]}`;
    const { status, json } = await world.ask("POST /v1/txn", { body });
    return `${status} ${json.error?.code ?? json.results[0]?.value ?? json.branch}`;
  };
  const of = (type, keys, operand) => `{"type":"${type}",${keys},"operator":"<","operand":${operand}}`;
  const [key, prefix] = ['"key":"n/a"', '"prefix":"n/"'];
  const cases = [
    [of("keys", prefix, 1), ',"by":9,"ttl":"1h"', "200 9"],
    [of("keys", prefix, 1), "", "200 else"],
    [of("bytes", key, '"10"'), "", "200 else"],
    [of("number", key, 10), ',"max":9', "409 ErrOutOfBounds"],
    [of("version", prefix, 3), ',"by":9007199254740983,"min":0', "200 9007199254740992"],
    [of("number", key, "9007199254740993"), "", "200 9007199254740993"],
    [of("number", key, '"9007199254740993"'), "", "200 else"],
    [of("value", key, '"10"'), "", "400 BadRequest"],
    [of("count", prefix, 3), "", "400 BadRequest"],
    [of("keys", key, 3), "", "400 BadRequest"],
    [of("number", key, 1.5), "", "400 BadRequest"],
    [of("number", key, "9223372036854775808"), "", "400 BadRequest"],
    ["", ',"min":2,"max":1', "400 BadRequest"],
  ];
  for (const [condition, fields, answer] of cases)
    expect([condition, await ask(condition, fields)]).toEqual([condition, answer]);
  expect((await world.ask("GET /v1/kv/n/a")).header("Kvraft-Expires")).toBeString();
});

test("a lease is granted, renewed, shown and revoked", async () => {
  const { id } = await json("POST /v1/leases?ttl=1m");
  await world.ask(`PUT /v1/kv/leased?lease=${id}`);
  await world.ask("PUT /v1/kv/leased?lease=keep");
  expect((await world.ask("GET /v1/kv/leased")).header("Kvraft-Lease")).toBe(id);
  expect(await json(`POST /v1/leases/${id}/renew`)).toEqual({ id, ttlMs: 60_000 });
  expect((await json("GET /v1/leases")).leases).toMatchObject([{ id, keyCount: 1 }]);
  expect((await json(`GET /v1/leases/${id}`)).keys).toEqual([{ key: "leased" }]);
  expect(await world.statusOf(`DELETE /v1/leases/${id}`)).toBe(200);
  expect(await world.statusOf(`POST /v1/leases/${id}/renew`)).toBe(404);
  expect(await world.statusOf(`PUT /v1/kv/leased?lease=${id}`)).toBe(409);
});

test("a lock is listed with its holder and its waiters", async () => {
  const other = world.client();
  await world.wait(other.elect("job", "first"));
  other.elect("job", "second").catch(() => {});
  await world.run(200);
  expect((await json("GET /v1/locks")).locks).toMatchObject([
    { name: "job", holder: { value: "first" }, waiters: [{ value: "second" }] },
  ]);
  await world.wait(other.close());
});

test("a stream continues on another member after each of its events, also inside of a revision", async () => {
  const live = await world.send("GET /v1/watch?prefix=w/&previous=1").has("}\n\n");
  const revision = await putAll(["w/c", "elsewhere", "w/a", "w/b"]);
  await world.wait(client.delete("w/a"));
  const { events } = await live.has("}}\n\n");
  expect(events.map(({ id }) => id)).toEqual([
    `${revision}.1`,
    `${revision}.2`,
    `${revision}`,
    `${revision + 1}`,
  ]);
  expect(events[3]).toMatchObject({ type: "delete", key: "w/a", previous: { value: "v" } });
  const ids = [...live.received.matchAll(/^id: (.*)/gm)].map(([, id]) => id!).slice(0, -1);
  for (const [count, id] of ids.entries()) {
    const asked = { headers: { "Last-Event-ID": id }, at: world.leader! };
    const resumed = await world.send("GET /v1/watch?prefix=w/&previous=1&from=2", asked).has("}}\n\n");
    expect(resumed.events).toEqual(events.slice(count));
    expect(resumed.received).toContain(`event: progress\nid: ${id}\n`);
    resumed.socket!.shutdown();
  }
  live.socket!.terminate();
  await world.run(100);
  expect((await json("GET /v1/status")).nodes).toMatchObject([
    { watches: 0 },
    { watches: 0 },
    { watches: 0 },
  ]);
});

test("a compacted revision is gone", async () => {
  const oldest = await world.wait(client.compact());
  await world.run(200);
  for (const path of ["/v1/watch?from=2", "/v1/kv/a?revision=2"]) {
    const { status, json } = await world.ask(`GET ${path}`);
    expect(status).toBe(410);
    expect(json.error.oldestRevision).toBeGreaterThanOrEqual(oldest);
  }
});

test("a follower tells about the whole cluster", async () => {
  expect((await json("GET /v1/members")).members).toMatchObject([
    { active: true },
    { active: true },
    { active: true },
  ]);
  const { writes } = await json("GET /v1/figures");
  await putAll(["counted"]);
  expect(await json("GET /v1/figures")).toMatchObject({ members: 3, writes: writes + 1 });
});

test("the metrics count HTTP, in the format that Accept asks for", async () => {
  await world.ask("PUT /v1/kv/metered");
  await world.send("GET /v1/watch").has("progress");
  const { body } = await world.ask("GET /metrics");
  const gauge = new RegExp(`^kvraft_${world.usesHttp2 ? "main_port_" : ""}http_connections (\\d+)$`, "m");
  expect(Number(gauge.exec(body)![1])).toBeGreaterThanOrEqual(2);
  expect(body).toMatch(/^kvraft_http_responses_total\{code="201"\} [1-9]/m);
  expect(body).toMatch(/^kvraft_request_duration_seconds_count\{protocol="http".* [1-9]/m);
  expect(
    (await world.ask("GET /metrics", { headers: { Accept: "application/openmetrics-text" } })).body,
  ).toEndWith("# EOF\n");
});

test.each([
  ["PUT /v1/kv/a?tll=1s", 400, "unknown parameter"],
  ["PUT /v1/kv/a?ttl=60", 400, "a duration with a unit"],
  ["GET /v1/kv?prefx=a", 400, "did you mean prefix?"],
  ["GET /v1/kv?limit=0", 400, "from 1 to 10000"],
  ["GET /v1/kv?limit=1&limit=2", 400, "twice"],
  ["GET /v1/kv/100%", 400, "%25"],
  ["GET /v1/watch?key=a&prefix=b", 400, "a key and a range"],
  ["POST /v1/txn", 400, "line 1"],
  ["GET /v2", 404, "/openapi.json"],
  ["GET /readyz/none", 404, "leader"],
  ["POST /v1/kv/a", 405, "GET, HEAD, PUT, DELETE"],
  ["POST /", 405, "GET, HEAD"],
  ["GET /v1/kv/a?revision=99999", 409, "99999"],
])("%s gets %d", async (line, wanted, text) => {
  const { status, json } = await world.ask(line);
  expect([status, json.error.message]).toEqual([wanted, expect.stringContaining(text)]);
});

test("a key or a value over the limit gets 413, before the value is sent", async () => {
  expect(await world.statusOf(`PUT /v1/kv/${"k".repeat(1001)}`)).toBe(413);
  expect(
    await world.statusOf("PUT /v1/kv/a", { headers: { "Content-Length": "700001", Expect: "100-continue" } }),
  ).toBe(413);
});

test("the OpenAPI document and docs/reference/http.md have every route, and each reference has a target", async () => {
  const { body, json: document } = await world.ask("GET /openapi.json");
  const page = await Bun.file("docs/reference/http.md").text();
  for (const { method, path, name } of routes) {
    expect(document.paths[path][method.toLowerCase()].operationId).toBe(name);
    expect(page).toContain(path.replaceAll(/\{(\w+)\}/g, (_, word) => word.toUpperCase()));
  }
  for (const [, target] of body.matchAll(/"\$ref":"#\/([^"]+)"/g))
    expect(document).toHaveProperty(target!.split("/"));
});

test("a write with If-Match: * also obeys If-None-Match", async () => {
  const world = await HttpWorld.start(1);
  const tag = (await world.ask("PUT /v1/kv/a")).header("ETag")!;
  const statusWith = (other) =>
    world.statusOf("PUT /v1/kv/a", { headers: { "If-Match": "*", "If-None-Match": other } });
  expect([await statusWith(tag), await statusWith('"99"')]).toEqual([412, 200]);
});

test("a lock whose holder omits the leading zeros of its lease is listed under its name", async () => {
  const world = await HttpWorld.start(1);
  const client = world.client();
  const lease = await world.wait(client.leases.grant({ id: "00000000000000ab", ttlMs: 60_000 }));
  for (const key of ["nightly-job/ab", "data/1"]) await world.wait(client.put(key, "", { lease }));
  const listed = async () => (await world.ask("GET /v1/locks")).json.locks;
  expect(await listed()).toMatchObject([{ name: "nightly-job", waiters: [] }]);
  client.lock("nightly-job").catch(() => {});
  await world.run(100);
  expect(await listed()).toMatchObject([{ name: "nightly-job", waiters: [{}] }]);
});

import { expect, test } from "bun:test";
import { HttpWorld } from "./http-world.ts";

// Goal: what RFC 9110 and 9112 let proxies and caches send is understood, and a token of another cluster is refused.

const world = await HttpWorld.start(3, { hosts: ["db.example"] });
const client = world.client();
const raw = (text: string) => world.connect(text).end();
const last = "Connection: close\r\n";
const statusWith = (line: string, headers: Record<string, string>) => world.statusOf(line, { headers });

test("a target in absolute form works, and its host counts instead of the header Host", async () => {
  expect(await statusWith("PUT HTTP://db.example:80/v1/kv/a//b?ttl=1h", { Host: "other.example" })).toBe(201);
  expect(await world.wait(client.get("a//b"))).toBe("");
  expect((await world.ask("GET http://[::1]:8001")).header("Content-Type")).toStartWith("text/html");
  expect(await world.statusOf("GET https://other.example/v1/kv")).toBe(403);
  for (const target of ["http://me@db.example/v1/kv", "http:///v1/kv", "ftp://db.example/v1/kv", "*"])
    expect(await world.statusOf(`GET ${target}`)).toBe(400);
});

test.each([
  ["OPTIONS *", 200, "OPTIONS * HTTP/1.1\r\nHost: a\r\n"],
  ["HAProxy's health check", 200, "OPTIONS /readyz HTTP/1.0\r\n"],
  ["OPTIONS for a key", 405, "OPTIONS /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n"],
  ["a later minor version", 200, "GET /livez HTTP/1.2\r\nHost: a\r\n"],
  ["the coding identity", 200, "GET /livez HTTP/1.1\r\nHost: a\r\nContent-Encoding: identity\r\n"],
  ["a method with a hyphen", 405, "VERSION-CONTROL /livez HTTP/1.1\r\nHost: a\r\n"],
  ["a Host that is no host", 400, "GET /livez HTTP/1.1\r\nHost: a b/c\r\n"],
  ["a huge target", 414, `GET /v1/kv/${"a".repeat(300_000)} HTTP/1.1\r\nHost: a\r\n`],
])("a request with %s gets %d", async (_, status, head) => {
  expect((await raw(`${head}${last}\r\n`)).status).toBe(status);
});

test("chunks may have padded sizes, extensions and trailers, and a trailer is not a header", async () => {
  const head = "PUT /v1/kv/chunks HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n";
  const chunks = `${head}0000000000000002 ; a="\xe9"\r\nhe\r\n3\r\nllo\r\n0\r\n`;
  const get = `GET /v1/kv/chunks HTTP/1.1\r\nHost: localhost\r\n${last}\r\n`;
  const { received } = await raw(`${chunks}Checksum: 1\r\nIf-Match: "1"\r\n\r\n${get}`);
  expect(received).toMatch(/201 Created.*200 OK.*\r\n\r\nhello$/s);
  for (const [trailers, status] of [
    ["no colon\r\n", 400],
    ["A: b\r\n".repeat(101), 431],
    [`A: ${"b".repeat(200_000)}\r\n`.repeat(2), 431],
  ] as const)
    expect((await raw(`${chunks}${trailers}\r\n${get}`)).received.match(/^HTTP\/1.1 \d+/gm)).toEqual([
      `HTTP/1.1 ${status}`,
    ]);
});

test("a page of a name in http.hosts may write through a proxy that changes Host", async () => {
  const post = (headers: Record<string, string>) =>
    world.statusOf("POST /v1/txn", { body: "{}", headers: { Host: "127.0.0.1:8001", ...headers } });
  const ofConsole = { "Kvraft-Console": "1" };
  expect(await post({ Origin: "http://db.example" })).toBe(200);
  expect(await post({ Origin: "http://db.example:8080", ...ofConsole })).toBe(200);
  expect(await statusWith("PUT /v1/kv/page", { Origin: "http://db.example:8080" })).toBe(201);
  expect(await post({ Origin: "http://localhost", Host: "LocalHost:80" })).toBe(200);
  // Any page can send a form, also one of another program on that machine.
  expect(await post({ Origin: "http://db.example:8080" })).toBe(403);
  for (const Origin of ["http://other.example", "http://db.example.other.example", "null"])
    expect(await post({ Origin, ...ofConsole })).toBe(403);
  expect(await post({ Origin: "http://db.example", "Sec-Fetch-Site": "cross-site" })).toBe(403);
});

test("the next page and the OpenAPI document stay below the path prefix of a proxy", async () => {
  for (const key of ["p/1", "p/2"]) await world.wait(client.put(key, ""));
  const list = (prefix: string) =>
    world.ask("GET /v1/kv?prefix=p/&limit=1", { headers: { "X-Forwarded-Prefix": prefix } });
  const { next, nextQuery } = (await list("/a/, /b")).json;
  expect(next).toBe(`/a/b/v1/kv${nextQuery}`);
  expect((await world.ask(`GET /v1/kv${nextQuery}`)).json.records).toMatchObject([{ key: "p/2" }]);
  for (const prefix of ["//other.example", "/\\other.example", "a"])
    expect((await list(prefix)).status).toBe(400);
  const document = await world.ask("GET /openapi.json", { headers: { "X-Forwarded-Prefix": "/a" } });
  expect(document.json.servers).toEqual([{ url: "/a" }]);
});

test("conditions take lists and the ETags of others, and are never ignored", async () => {
  const tag = `"${await world.wait(client.put("c", "1"))}"`;
  expect(await statusWith("GET /v1/kv/c", { "If-None-Match": '"a,b", "0"' })).toBe(200);
  expect(await statusWith("GET /v1/kv/c", { "If-None-Match": `"x",, ${tag} ,` })).toBe(304);
  for (const other of ['"abc"', '""', `"0${tag.slice(1)}`, '"1", "99999"'])
    for (const method of ["GET", "PUT", "DELETE"])
      expect(await statusWith(`${method} /v1/kv/c`, { "If-Match": other })).toBe(412);
  const put = await world.ask("PUT /v1/kv/c", { headers: { "If-Match": `"99999", ${tag}, "1", "x"` } });
  expect(put.status).toBe(200);
  expect(await statusWith("DELETE /v1/kv/c", { "If-Match": `"1", ${put.header("ETag")}` })).toBe(200);
  // A missing key has no ETag, and a request that fails without its condition fails in the same way with it.
  expect(await statusWith("DELETE /v1/kv/c", { "If-Match": tag })).toBe(404);
  expect(await statusWith("PUT /v1/kv/c", { "If-Match": '"0"' })).toBe(412);
  expect(await statusWith("PUT /v1/kv/c", { "If-None-Match": '"0"' })).toBe(201);
  const body = '{"then":[{"type":"delete","key":"c"}]}';
  expect(await world.statusOf("POST /v1/txn", { body, headers: { "If-Match": tag } })).toBe(412);
  expect(await world.statusOf("POST /v1/txn", { body, headers: { "If-None-Match": "*" } })).toBe(400);
  expect(await world.statusOf("GET /v1/kv/c")).toBe(200);
});

test("an event id above the revision of the cluster is gone, unless the stream's own from has given it", async () => {
  const revision = await world.wait(client.put("w", "1"));
  const open = (id: string, query = "") =>
    world.send(`GET /v1/watch?key=w${query}`, { headers: { "Last-Event-ID": id } });
  for (const [id, query] of [
    ["502"],
    [`${revision + 1}`],
    [`${revision + 1}.1`],
    ["502", "&from=2"],
    ["502.1", "&from=503"],
  ]) {
    const { status, json } = await open(id!, query).has("}\n");
    expect([status, json.error.code]).toEqual([410, "ErrFutureRevision"]);
  }
  for (const [id, query] of [[`${revision}`], ["502", "&from=503"]]) {
    const stream = await open(id!, query).has(`id: ${id}\n`);
    stream.socket!.terminate();
  }
});

test("a page or a version of a revision that the cluster has not reached is refused", async () => {
  for (const path of [
    "/v1/kv?start=61&encoding=hex&",
    "/v1/kv?separator=/&",
    "/v1/kv?start=b&end=a&",
    "/v1/history/w?",
  ]) {
    const { status, json } = await world.ask(`GET ${path}revision=502`);
    expect([path, status, json.error?.code]).toEqual([path, 409, "ErrFutureRevision"]);
  }
});

test.each(["Host: localhost", "Authorization: Bearer a", "Content-Length: 0"])(
  "a request with the header %s twice is refused, because a proxy may have read the other one",
  async (line) => {
    const world = await HttpWorld.start(1);
    const head = ["GET /version HTTP/1.1", "Connection: close", line, line];
    if (!line.startsWith("Host")) head.push("Host: localhost");
    const { status, body } = await world.connect(`${head.join("\r\n")}\r\n\r\n`).end();
    expect([status, body]).toEqual([400, expect.stringContaining("is there twice")]);
  },
);

import { afterEach, expect, test } from "bun:test";
import { atOnceLimits } from "../../../../src/kv/execution.ts";
import { routes } from "../../../../src/protocols/http/api/routes.ts";
import { idempotencyLimits } from "../../../../src/replica/member-memory.ts";
import { minClusterLevel } from "../../../../src/wire/feature-level.ts";
import { HttpWorld } from "./http-world.ts";

// Goal: a request with Idempotency-Key is applied once, and each repeat gets the first answer. Or it is refused.

const keyed = (key: string, body = "", more = {}) => ({ body, headers: { "Idempotency-Key": key, ...more } });
const increment = '{"then":[{"type":"increment","key":"n"}]}';
const limits = { ...idempotencyLimits };
const usualAtOnce = { ...atOnceLimits };
afterEach(() => {
  Object.assign(idempotencyLimits, limits);
  Object.assign(atOnceLimits, usualAtOnce);
});

async function answerOf(world: HttpWorld, line: string, asked) {
  const { status, body } = await world.ask(line, asked);
  return `${status} ${body.trim()}`;
}

test("each member repeats the first answer of each kind of write, whatever has changed since", async () => {
  const world = await HttpWorld.start(3);
  for (const key of ["p/1", "p/2", "old", "text"]) await world.ask(`PUT /v1/kv/${key}`, { body: "x" });
  const { id } = (await world.ask("POST /v1/leases?ttl=1h")).json;
  await world.ask(`POST /v1/locks/l?lease=${id}`);
  const requests = [
    ["PUT /v1/kv/new", "1", {}, 201],
    ["PUT /v1/kv/new", "2", { "If-Match": '"7"' }, 200],
    ["PUT /v1/kv/late", "3", { "If-Match": "*" }, 412],
    ["DELETE /v1/kv/old", "", {}, 200],
    ["DELETE /v1/kv/late", "", {}, 404],
    ["DELETE /v1/kv?prefix=p/", "", {}, 200],
    ["POST /v1/txn", increment, {}, 200],
    ["POST /v1/txn", '{"then":[{"type":"get","key":"n"}],"else":[{"type":"delete","key":"n"}]}', {}, 200],
    ["POST /v1/txn", increment.replace('"n"', '"text"'), {}, 409],
    ["POST /v1/leases?ttl=1h", "", {}, 201],
    [`DELETE /v1/locks/l?lease=${id}`, "", {}, 200],
    [`DELETE /v1/leases/${id}`, "", {}, 200],
    ["POST /v1/roles", '{"name":"r"}', {}, 200],
    ["POST /v1/roles/r/grant", '{"access":"read","prefix":"a"}', {}, 200],
    ["DELETE /v1/roles/r", "", {}, 200],
  ];
  const first = [];
  for (const [at, [line, body, more]] of requests.entries())
    first.push(await answerOf(world, line, keyed(`k${at}`, body, more)));
  expect(first.map((answer) => Number(answer.slice(0, 3)))).toEqual(requests.map(([, , , status]) => status));
  for (const key of ["p/1", "old", "late", "text", "n"]) await world.ask(`PUT /v1/kv/${key}`, { body: "5" });
  const before = await answerOf(world, "GET /v1/kv");
  for (const at of world.machines)
    for (const [place, [line, body, more]] of requests.entries())
      expect(await answerOf(world, line, { ...keyed(`"k${place}"`, body, more), at })).toBe(first[place]);
  expect(await answerOf(world, "GET /v1/kv")).toBe(before);
  expect((await world.ask("GET /v1/leases")).json.leases).toHaveLength(1);
  expect((await world.ask("GET /v1/roles")).body).not.toContain('"r"');
});

test("requests that run at once, through a change of the leader, are applied once", async () => {
  const world = await HttpWorld.start(3);
  const sent = [];
  for (let n = 0; n < 30; n++) {
    for (const at of world.machines.filter(({ isRunning }) => isRunning))
      sent.push([n, world.send("POST /v1/txn", { ...keyed(`k${n}`, increment), at }), at]);
    if (n === 20) world.leader!.crash();
    await world.run(1);
  }
  const sums = new Map();
  for (const [n, response] of sent.filter(([, , at]) => at.isRunning)) {
    const { value } = (await response.end()).json.results[0];
    expect(value).toBe(sums.get(n) ?? value);
    sums.set(n, value);
  }
  expect(new Set(sums.values()).size).toBe(30);
  expect((await world.ask("GET /v1/kv/n")).body).toBe("30");
});

test("a key that comes with another request gets 422, and keeps its first outcome", async () => {
  const world = await HttpWorld.start(1);
  const first = await answerOf(world, "PUT /v1/kv/a", keyed("k", "1"));
  for (const [line, asked] of [
    ["PUT /v1/kv/a", keyed("k", "2")],
    ["PUT /v1/kv/b", keyed("k", "1")],
    ["PUT /v1/kv/a?ttl=1h", keyed("k", "1")],
    ["PUT /v1/kv/a", keyed("k", "1", { "If-Match": "*" })],
    ["DELETE /v1/kv/a", keyed("k")],
    ["POST /v1/roles", keyed("k", '{"name":"r"}')],
  ])
    expect(await answerOf(world, line, asked)).toMatch(/^422 .*ErrKeyReused.*draw a new key/);
  expect(await answerOf(world, "PUT /v1/kv/a", keyed("k", "1"))).toBe(first);
  expect((await world.ask("GET /v1/kv")).json).toMatchObject({ revision: 2 });
});

test("a malformed key, and a request that is not one entry of the log, get 400 and change nothing", async () => {
  const world = await HttpWorld.start(1);
  for (const key of [
    "",
    '""',
    "a, b",
    '"a", "b"',
    '"a',
    "a b",
    "\xe4",
    '"a";',
    '"a";b=1, "c"',
    '"\\n"',
    "x".repeat(256),
  ])
    expect(await answerOf(world, "PUT /v1/kv/a", keyed(key))).toMatch(/^400 .*must be one key/);
  const refusing = routes.filter(
    ({ method, isPublic, isOneCommand, runsEachTime }) =>
      method !== "GET" && !isPublic && !isOneCommand && !runsEachTime,
  );
  expect(refusing.map(({ name }) => name).join(" ")).toBe(
    "undo rollback addUser setPassword changeOwnPassword",
  );
  for (const { method, path } of refusing)
    expect(
      await answerOf(world, `${method} ${path.replace(/\{\w+\}/, "00000000000000aa")}`, keyed("k")),
    ).toMatch(/^400 .*cannot honour Idempotency-Key/);
  expect(await answerOf(world, "PUT /v1/kv/a", keyed("k", "", { "If-Match": '"1", "2"' }))).toMatch(
    /^400 .*one ETag/,
  );
  expect((await world.ask("GET /v1/kv", keyed("k"))).json.revision).toBe(1);
  expect(await world.statusOf("PUT /v1/kv/a", keyed('"a \\"b\\", c"'))).toBe(201);
  const client = world.client();
  await world.wait(Promise.all(Array.from({ length: 10_001 }, (_, at) => client.put(`p/${at}`, ""))), 60_000);
  expect(await answerOf(world, "DELETE /v1/kv?prefix=p/", keyed("k"))).toMatch(/^400 .*several transactions/);
  expect((await world.ask("GET /v1/kv?prefix=p/&count=1")).json.count).toBe(10_001);
});

test("a read, a renewal, a request for a lock and a dry run accept a key, and run each time", async () => {
  const world = await HttpWorld.start(1);
  const { id } = (await world.ask("POST /v1/leases?ttl=1h")).json;
  const read = keyed("k", '{"then":[{"type":"get","key":"a"}]}');
  const lines = [`/v1/leases/${id}/renew`, `/v1/locks/l?lease=${id}`, "/v1/rollback?prefix=a&to=1&dryRun=1"];
  for (const value of ["1", "2"]) {
    const { revision } = (await world.ask("PUT /v1/kv/a", { body: value })).json;
    expect((await world.ask("POST /v1/txn", read)).json.results[0].value).toBe(value);
    for (const line of [...lines, `/v1/undo?revision=${revision}&dryRun=1`])
      expect(await answerOf(world, `POST ${line}`, keyed("k"))).toStartWith("200 ");
    expect(await world.statusOf(`DELETE /v1/locks/l?lease=${id}`)).toBe(200);
  }
  await world.ask(`DELETE /v1/leases/${id}`);
  expect(await world.statusOf(`POST ${lines[0]}`, keyed("k"))).toBe(404);
});

test("parameters are no part of a key", async () => {
  const world = await HttpWorld.start(1);
  for (const key of ['"k";a=1', '"k"; b="x;y,\\"";c', "k"])
    await world.ask("POST /v1/txn", keyed(key, increment));
  expect((await world.ask("GET /v1/kv/n")).body).toBe("1");
});

test("a repeat whose result is above 1 KiB learns the branch and the revision", async () => {
  const world = await HttpWorld.start(1);
  await world.ask("PUT /v1/kv/a", { body: "x".repeat(2000) });
  const asked = keyed("k", '{"then":[{"type":"get","key":"a"},{"type":"delete","key":"a"}]}');
  expect(await world.statusOf("POST /v1/txn", asked)).toBe(200);
  const { status, json } = await world.ask("POST /v1/txn", asked);
  expect([status, json.error]).toMatchObject([
    504,
    { code: "ErrResultGone", outcome: "done", branch: "then", revision: 3 },
  ]);
});

test("a full table refuses new keys, answers repeats, and has room again after ten minutes", async () => {
  Object.assign(idempotencyLimits, { bytesMin: 2000, bytesMax: 2000 });
  const world = await HttpWorld.start(1);
  const statuses = [];
  for (let at = 0; at < 10; at++) statuses.push(await world.statusOf(`PUT /v1/kv/${at}`, keyed(`k${at}`)));
  expect(statuses).toEqual([...Array(8).fill(201), 429, 429]);
  expect(await world.statusOf("PUT /v1/kv/plain")).toBe(201);
  await world.skip(590);
  const refused = await world.ask("PUT /v1/kv/9", keyed("k9"));
  expect([refused.status, refused.header("Retry-After"), refused.json.error.code]).toEqual([
    429,
    "1",
    "ErrKeyLimit",
  ]);
  expect(await world.statusOf("PUT /v1/kv/0", keyed("k0"))).toBe(201);
  await world.skip(25);
  expect(await world.statusOf("PUT /v1/kv/9", keyed("k9"))).toBe(201);
  expect(await world.statusOf("PUT /v1/kv/0", keyed("k0"))).toBe(200);
}, 60_000);

test("the key of a lease that outlasts it grants no second lease", async () => {
  const world = await HttpWorld.start(1);
  await world.ask("POST /v1/leases?ttl=1h", keyed("k"));
  await world.skip(615);
  expect(await answerOf(world, "POST /v1/leases?ttl=1h", keyed("k"))).toMatch(/^422 .*draw a new key/);
}, 60_000);

test("beyond the quota, a repeat still gets its answer", async () => {
  const world = await HttpWorld.start(1);
  await world.ask("PUT /v1/kv/a", keyed("k"));
  const { server, config } = world.follower;
  server!.reload({ ...config, limits: { ...config.limits, quotaBytes: 1 } });
  await world.skip(3);
  expect([
    await world.statusOf("PUT /v1/kv/a", keyed("k")),
    await world.statusOf("PUT /v1/kv/a", keyed("l")),
  ]).toEqual([201, 507]);
});

test("until the cluster is finalized, the header is refused", async () => {
  const world = new HttpWorld(3);
  for (const machine of world.machines) world.serve(machine, {}, { levelMax: minClusterLevel });
  await world.until(() => world.leader !== undefined, "there is a leader");
  await world.run(300);
  for (const at of world.machines)
    expect(await answerOf(world, "PUT /v1/kv/a", { ...keyed("k"), at })).toMatch(/^409 .*ErrLevel/);
  expect(await world.statusOf("PUT /v1/kv/a")).toBe(201);
});

test.each(["at once", "in slices"])(
  "a purge removes a value from the stored answers %s, and a repeat is still not applied",
  async (pace) => {
    if (pace === "in slices") atOnceLimits.deletedBytes = 0;
    const world = await HttpWorld.start(3);
    const secret = "hunter2-5f1c0b7e9a3d";
    const hasSecret = ({ disk }) =>
      [...disk.snapshot().keys()].some((path) => Buffer.from(disk.raw(path)).includes(secret));
    await world.ask("PUT /v1/kv/password", { body: secret });
    const reading = keyed(
      "read",
      '{"then":[{"type":"get","key":"password"},{"type":"increment","key":"n"}]}',
    );
    expect(await answerOf(world, "POST /v1/txn", reading)).toContain(secret);
    const created = await answerOf(world, "PUT /v1/kv/other", keyed("put", "1"));
    await world.ask("DELETE /v1/kv/password");
    expect(world.machines.every(hasSecret)).toBe(true);
    await world.wait(world.client().purge());
    expect(world.machines.some(hasSecret)).toBe(false);
    for (const at of world.machines) {
      expect(await answerOf(world, "POST /v1/txn", { ...reading, at })).toMatch(/ErrResultGone/);
      expect(await answerOf(world, "PUT /v1/kv/other", { ...keyed("put", "1"), at })).toBe(created);
    }
    expect(await answerOf(world, "GET /v1/kv/n")).toBe("200 1");
    await world.stop();
  },
);

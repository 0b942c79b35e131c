// Goal: a write with Kvraft-Session is applied once, whichever member gets its repeats, and however late.
import { expect, spyOn, test } from "bun:test";
import { sessionLimits } from "../../../../src/kv/session-table.ts";
import { routes } from "../../../../src/protocols/http/api/routes.ts";
import { minClusterLevel } from "../../../../src/wire/feature-level.ts";
import { HttpWorld } from "./http-world.ts";

const increment = '{"then":[{"type":"increment","key":"n"}]}';
const brief = ({ status, body }) => `${status} ${body.trim()}`;
let sessionCount = 0;

/** Returns a function that sends a request with the number `number` of a new session. */
async function sessionOf(world: HttpWorld, aheadMs = 0, login = {}) {
  const first = await world.ask("GET /version");
  const [name, bornMs] = [
    `session-${++sessionCount}`.padEnd(16, "_"),
    Number(first.header("Kvraft-Time")) + aheadMs,
  ];
  return (number, line, { headers = {}, ...asked } = {}) =>
    world.send(`${line}${line.includes("?") ? "&" : "?"}cluster=${first.header("Kvraft-Cluster")}`, {
      ...asked,
      headers: { "Kvraft-Session": `${name}, ${number}, ${bornMs}`, ...login, ...headers },
    });
}

async function stateOf(world: HttpWorld) {
  const paths = ["kv", "users", "roles"];
  const bodies = [];
  for (const path of paths) bodies.push((await world.ask(`GET /v1/${path}`)).body);
  return [...bodies, (await world.ask("GET /v1/leases")).json.leases.map(({ id }) => id)];
}

test("on each route, a late repeat at another member changes nothing, also after the next write", async () => {
  const world = await HttpWorld.start(3);
  const plain = (line, body = "") => world.ask(line, { body });
  const { id } = (await plain("POST /v1/leases?ttl=1h")).json;
  const permission = '{"access":"read","prefix":"a"}';
  // `again` lets the request have an effect, before its first attempt and again before its repeats.
  const cases = {
    put: ["PUT /v1/kv/a", "1", 201, () => plain("DELETE /v1/kv/a")],
    delete: ["DELETE /v1/kv/a", "", 200, () => plain("PUT /v1/kv/a")],
    deletePrefix: ["DELETE /v1/kv?prefix=p/", "", 200, () => plain("PUT /v1/kv/p/1")],
    transaction: ["POST /v1/txn", increment, 200, () => {}],
    grantLease: ["POST /v1/leases?ttl=1h", "", 201, () => {}],
    unlock: [`DELETE /v1/locks/l?lease=${id}`, "", 200, () => plain(`POST /v1/locks/l?lease=${id}`)],
    revokeLease: [
      `DELETE /v1/leases/${id}`,
      "",
      200,
      () => world.wait(client.leases.grant({ id, ttlMs: 3e6 }).catch(() => {})),
    ],
    addRole: ["POST /v1/roles", '{"name":"r"}', 200, () => plain("DELETE /v1/roles/r")],
    deleteRole: ["DELETE /v1/roles/r", "", 200, () => plain("POST /v1/roles", '{"name":"r"}')],
    grantPermission: [
      "POST /v1/roles/r/grant",
      permission,
      200,
      () => plain("POST /v1/roles/r/revoke", permission),
    ],
    revokePermission: [
      "POST /v1/roles/r/revoke",
      permission,
      200,
      () => plain("POST /v1/roles/r/grant", permission),
    ],
    deleteUser: ["DELETE /v1/users/u", "", 200, () => plain("POST /v1/users", '{"name":"u"}')],
    grantRole: ["PUT /v1/users/u/roles/r", "", 200, () => plain("DELETE /v1/users/u/roles/r")],
    revokeRole: ["DELETE /v1/users/u/roles/r", "", 200, () => plain("PUT /v1/users/u/roles/r")],
  };
  const client = world.client();
  expect(Object.keys(cases).sort()).toEqual(
    routes.flatMap(({ name, isOneCommand }) => (isOneCommand ? name : [])).sort(),
  );
  const send = await sessionOf(world);
  let number = 0;
  for (const [name, [line, body, status, again]] of Object.entries(cases)) {
    await again();
    const first = await send(++number, line, { body, at: world.machines[number % 3] }).end();
    expect(first.status, name).toBe(status);
    await again();
    const before = await stateOf(world);
    for (const at of world.machines)
      expect(brief(await send(number, line, { body, at }).end()), name).toBe(brief(first));
    // A transaction that only reads uses its number too.
    expect((await send(++number, "POST /v1/txn", { body: "{}" }).end()).status, name).toBe(200);
    for (const at of world.machines)
      expect(brief(await send(number - 1, line, { body, at }).end()), name).toMatch(/^409 .*ErrSessionEnded/);
    expect(await stateOf(world), name).toEqual(before);
  }
});

test("an error with the outcome done uses its number, and is repeated", async () => {
  const world = await HttpWorld.start(1);
  await world.ask("PUT /v1/kv/text", { body: "x".repeat(2000) });
  const send = await sessionOf(world);
  const requests = [
    ["PUT /v1/kv/a", { headers: { "If-Match": "*" } }, 412],
    ["DELETE /v1/kv/a", {}, 404],
    ["DELETE /v1/leases/00000000000000aa", {}, 404],
    ["DELETE /v1/locks/l?lease=00000000000000aa", {}, 404],
    ["DELETE /v1/roles/none", {}, 409],
    ["POST /v1/txn", { body: increment.replace('"n"', '"text"') }, 409],
  ];
  for (const [at, [line, asked, status]] of requests.entries()) {
    const first = await send(at + 1, line, asked).end();
    expect([first.status, first.json.error.outcome]).toEqual([status, "done"]);
    expect(brief(await send(at + 1, line, asked).end())).toBe(brief(first));
  }
  const large = { body: '{"then":[{"type":"get","key":"text"},{"type":"increment","key":"n"}]}' };
  expect((await send(7, "POST /v1/txn", large).end()).status).toBe(200);
  await world.skip(30);
  const gone = await send(7, "POST /v1/txn", large).end();
  expect([gone.status, gone.json.error]).toMatchObject([
    504,
    { code: "ErrResultGone", outcome: "done", branch: "then" },
  ]);
  const client = world.client();
  await world.wait(Promise.all(Array.from({ length: 10_001 }, (_, at) => client.put(`p/${at}`, ""))), 60_000);
  expect(brief(await send(8, "DELETE /v1/kv?prefix=p/").end())).toMatch(/^413 .*ErrTooMuch.*"done"/);
  expect((await send(9, "POST /v1/txn", { body: increment }).end()).json.results[0].value).toBe("2");
}, 60_000);

test.each([undefined, minClusterLevel])(
  "copies that run at once, through a change of the leader, are applied once (levelMax %p)",
  async (levelMax) => {
    const world = new HttpWorld(3);
    for (const machine of world.machines) world.serve(machine, {}, { ...(levelMax && { levelMax }) });
    await world.until(() => world.leader !== undefined, "there is a leader");
    await world.run(300);
    const sessions = [];
    for (let count = 0; count < 30; count++) sessions.push(await sessionOf(world));
    const sent = [];
    for (const [n, send] of sessions.entries()) {
      for (const at of world.machines.filter(({ isRunning }) => isRunning))
        sent.push([n, send(1, "POST /v1/txn", { body: increment, at }), at]);
      if (n === 20) world.leader!.crash();
      await world.run(1);
    }
    const sums = new Map();
    for (const [n, response] of sent.filter(([, , at]) => at.isRunning)) {
      const { value } = (await response.end()).json.results[0];
      expect(value).toBe(sums.get(n) ?? value);
      sums.set(n, value);
    }
    expect((await world.ask("GET /v1/kv/n")).body).toBe("30");
  },
);

test("without a majority a write gets 504 or 503, and its repeat is applied once", async () => {
  const world = await HttpWorld.start(3);
  const [send, other] = [await sessionOf(world), await sessionOf(world)];
  const asked = { body: increment, at: world.leader };
  for (const machine of world.machines) machine.mute(machine !== asked.at);
  expect(brief(await send(1, "POST /v1/txn", asked).end())).toMatch(/^504 .*"unknown"/);
  expect(brief(await other(1, "POST /v1/txn", asked).end())).toMatch(/^503 .*"not-done"/);
  for (const machine of world.machines) machine.mute(false);
  for (const at of world.machines)
    for (const each of [send, other])
      expect((await each(1, "POST /v1/txn", { ...asked, at }).end()).status).toBe(200);
  expect((await world.ask("GET /v1/kv/n")).body).toBe("2");
});

test("the server never moves a write out of a session that has ended, or cannot open", async () => {
  const world = await HttpWorld.start(1);
  const send = await sessionOf(world);
  expect((await send(1, "POST /v1/txn", { body: increment }).end()).status).toBe(200);
  expect(brief(await send(3, "POST /v1/txn", { body: increment }).end())).toMatch(
    /^409 .*ErrOutOfOrder.*"refused"/,
  );
  await world.skip(615);
  for (const [each, number] of [
    [send, 1],
    [send, 2],
    [await sessionOf(world, 70_000), 1],
  ]) {
    const ended = await each(number, "POST /v1/txn", { body: increment }).end();
    expect(brief(ended)).toMatch(/^409 .*ErrSessionEnded.*"refused"/);
    expect(Number(ended.header("Kvraft-Time"))).toBeGreaterThan(615_000);
  }
  expect((await world.ask("GET /v1/kv/n")).body).toBe("1");
}, 60_000);

test("a malformed header, and a request that is not one command, get 400 and change nothing", async () => {
  const world = await HttpWorld.start(1);
  const send = await sessionOf(world);
  const name = "n".repeat(16);
  const forms = [
    "",
    name,
    `${name}, 1`,
    `${name}, 0, 5`,
    `${name}, 01, 5`,
    `${name}, 1, -5`,
    `${name}, 1, 5.5`,
  ];
  for (const form of [
    ...forms,
    `${name.slice(1)}, 1, 5`,
    `${"n".repeat(65)}, 1, 5`,
    `${name}., 1, 5`,
    `${name}, 1, 5, 6`,
  ])
    expect(brief(await send(1, "PUT /v1/kv/a", { headers: { "Kvraft-Session": form } }).end())).toMatch(
      /^400 .*must be/,
    );
  expect(brief(await world.ask("PUT /v1/kv/a", { headers: { "Kvraft-Session": `${name}, 1, 5` } }))).toMatch(
    /^400 .*needs the parameter cluster/,
  );
  for (const headers of [{ "Idempotency-Key": "k" }, { "If-Match": '"1", "2"' }])
    expect(brief(await send(1, "PUT /v1/kv/a", { headers }).end())).toMatch(/^400 .*Kvraft-Session/);
  for (const { method, path } of routes.filter(({ isOneCommand }) => !isOneCommand))
    expect(brief(await send(1, `${method} ${path.replace(/\{\w+\}/, "00000000000000aa")}`).end())).toMatch(
      /^400 .*cannot honour Kvraft-Session/,
    );
  expect((await world.ask("GET /v1/kv")).json.revision).toBe(1);
});

test("each route refuses a request for another cluster, and a server without a cluster asks for a repeat", async () => {
  const world = await HttpWorld.start(1);
  const { clusterId } = world.leader!.server!.services.member!;
  for (const { method, path } of routes) {
    const answer = await world.ask(
      `${method} ${path.replaceAll(/\{\w+\}/g, "00000000000000aa")}?cluster=0123456789abcdef`,
    );
    expect([answer.status, answer.json.error.code, answer.header("Kvraft-Cluster")]).toEqual([
      421,
      "WrongCluster",
      clusterId,
    ]);
  }
  for (const key of ["a", "b"])
    expect(await world.statusOf(`PUT /v1/kv/${key}?cluster=${clusterId}`)).toBe(201);
  expect((await world.ask(`GET /v1/kv?limit=1&cluster=${clusterId}`)).json.nextQuery).toContain(
    `cluster=${clusterId}`,
  );
  expect(await world.statusOf("GET /v1/kv?cluster=")).toBe(400);
  const stream = await world.send(`GET /v1/watch?cluster=${clusterId}`).has("progress");
  expect(stream.status).toBe(200);
  for (const response of [await world.ask("GET /v1/kv/none"), stream])
    expect(response.header("Kvraft-Time")).toMatch(/^[1-9]\d*$/);

  const forming = new HttpWorld(3);
  forming.serve(forming.machines[0]);
  const answer = await forming.ask(`PUT /v1/kv/a?cluster=${clusterId}`, { at: forming.machines[0] });
  expect([answer.status, answer.header("Kvraft-Cluster")]).toEqual([503, undefined]);
});

async function withWriter() {
  const world = await HttpWorld.start(3);
  const { users, roles, auth } = world.client();
  await world.wait(
    (async () => {
      await roles.add("log");
      await roles.grant("log", "write", { prefix: "" });
      for (const [user, role] of [
        ["root", "admin"],
        ["writer", "log"],
      ]) {
        await users.add(user, "secret");
        await users.grant(user, role);
      }
      await auth.enable();
    })(),
  );
  await world.run(300);
  const as = (user) => ({ Authorization: `Basic ${btoa(`${user}:secret`)}` });
  return { world, as };
}

test("a session belongs to its user, and a refusal of the login tells neither id nor time", async () => {
  const { world, as } = await withWriter();
  const send = await sessionOf(world);
  const refused = await send(1, "PUT /v1/kv/a").end();
  expect([refused.status, refused.header("Kvraft-Cluster")]).toEqual([401, undefined]);
  expect((await send(1, "PUT /v1/kv/a", { headers: as("writer") }).end()).status).toBe(200);
  expect(brief(await send(1, "PUT /v1/kv/a", { headers: as("root") }).end())).toMatch(
    /^409 .*ErrSessionEnded/,
  );
});

test("the put of a user who may only write is never refused on its way", async () => {
  const { world, as } = await withWriter();
  using refusals = spyOn(world.leader!.server!.services.member!.authorizer, "refusalOf");
  expect(await world.statusOf("PUT /v1/kv/a", { headers: as("writer") })).toBe(200);
  expect(refusals.mock.results.map(({ value }) => value?.status)).not.toContain("ErrPermission");
  expect(refusals).toHaveBeenCalled();
});

test("a transaction may have 4 MiB and 10,000 statements", async () => {
  const world = await HttpWorld.start(1);
  const putOf = (key, bytes) => `{"type":"put","key":"${key}","value":"${"x".repeat(bytes)}"}`;
  const bodyOf = (count, bytes) => `{"then":[${Array.from({ length: count }, (_, at) => putOf(at, bytes))}]}`;
  const body = bodyOf(10_000, 378).padEnd(4 * 1024 * 1024);
  const mistyped = body.replace('"put","key":"9999"', '"pot","key":"9999"');
  const bodies = [mistyped, body, `${body} `, bodyOf(20_001, 1), `{"then":[${"1,".repeat(100_000)}1]}`];
  const answers = [];
  for (const sent of bodies.map((each) => world.send("POST /v1/txn", { body: each })))
    answers.push((await sent.end()).status);
  expect(answers).toEqual([400, 200, 413, 400, 413]);
  expect((await world.ask("GET /v1/kv?count=1")).json.count).toBe(10_000);
}, 60_000);

test("sessions open after a full table has evicted one that was dated ahead", async () => {
  const real = { ...sessionLimits };
  using _ = { [Symbol.dispose]: () => void Object.assign(sessionLimits, real) };
  Object.assign(sessionLimits, { count: 1 });
  const world = await HttpWorld.start(3);
  for (const [at, aheadMs] of [50_000, 0, 0].entries()) {
    const send = await sessionOf(world, aheadMs);
    expect((await send(1, `PUT /v1/kv/${at}`).end()).status).toBe(201);
  }
  await world.wait(world.client().put("native", "1"));
  expect((await world.ask("GET /v1/kv/native")).body).toBe("1");
});

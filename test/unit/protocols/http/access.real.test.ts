import { beforeAll, describe, expect, spyOn, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { routes } from "../../../../src/protocols/http/api/routes.ts";
import { NodeUsers } from "../../../../src/server/node-users.ts";
import { until } from "../../../support/wait.ts";
import { HttpWorld } from "./http-world.ts";

// Goal: neither a stranger, nor a foreign web page, nor a user gets more through HTTP than the rules allow.

const everywhere = { listen: { host: "0.0.0.0", port: 8001 } };
const lineOf = ({ method, path }: (typeof routes)[0]) =>
  `${method} ${path.replaceAll(/\{\w+\}/g, "00000000000000aa")}`;
const as = (user: string, password = "secret") => ({
  headers: { Authorization: `Basic ${btoa(`${user}:${password}`)}` },
});

test("a foreign page can neither write (CSRF) nor read under its own name (DNS rebinding)", async () => {
  const world = await HttpWorld.start(1, { hosts: ["db.example"] });
  const statusWith = (headers: Record<string, string>) =>
    world.statusOf("POST /v1/txn", { body: "{}", headers });
  for (const Origin of ["http://evil.example", "null", "http://localhost:3000"])
    expect(await statusWith({ Origin })).toBe(403);
  for (const site of ["cross-site", "same-site"])
    expect(await world.statusOf("GET /v1/snapshot", { headers: { "Sec-Fetch-Site": site } })).toBe(403);
  for (const Host of ["evil.example:8001", "127.0.0.1.evil.example", "localhost.evil.example"]) {
    expect(await world.statusOf("GET /v1/kv", { headers: { Host, "Sec-Fetch-Site": "same-origin" } })).toBe(
      403,
    );
    expect(await world.statusOf("GET /readyz", { headers: { Host } })).toBe(200);
  }
  for (const Host of ["localhost:9", "10.0.0.1", "[::1]:8001", "db.example", "sim:8001"])
    expect(await statusWith({ Host, Origin: `http://${Host}` })).toBe(200);
});

test("a port that other machines can reach takes writes only with users or with allowWrites", async () => {
  const world = await HttpWorld.start(1, everywhere);
  for (const route of routes.filter(({ method, name }) => method !== "GET" && name !== "login"))
    expect((await world.ask(lineOf(route), as("invented"))).json.error.code).toBe("WritesOff");
  expect((await world.ask("GET /v1/auth")).json).toEqual({ usersOn: false, writesAllowed: false });
  const { users, auth } = world.client();
  await world.wait(
    users
      .add("root", "secret")
      .then(() => users.grant("root", "admin"))
      .then(() => auth.enable()),
  );
  expect(await world.statusOf("PUT /v1/kv/a", as("root"))).toBe(201);
  expect(
    await (await HttpWorld.start(1, { ...everywhere, allowWrites: true })).statusOf("PUT /v1/kv/a"),
  ).toBe(201);
});

test.each(["leader", "follower"])(
  "a login at the %s waits for the first signing key, up to a limit",
  async (role) => {
    const world = await HttpWorld.start(3);
    const at = world[role];
    const logIn = () => world.send("POST /v1/login", { at, body: '{"user": "root", "password": "secret"}' });
    // The leader creates the key in its tick.
    using ticks = spyOn(NodeUsers.prototype, "tick").mockImplementation(() => {});
    await world.wait(world.client().users.add("root", "secret"));
    expect((await logIn().end()).json.error.message).toContain("no key for tokens yet");
    const waiting = logIn();
    await world.run(500);
    ticks.mockRestore();
    expect((await waiting.end()).status).toBe(200);
    expect(at.warnings.join("\n")).not.toContain("Refused a login");
  },
);

test("a login also waits for the first signing key while there is no leader", async () => {
  const world = await HttpWorld.start(3);
  const at = world.follower;
  const others = world.machines.filter((machine) => machine !== at);
  using ticks = spyOn(NodeUsers.prototype, "tick").mockImplementation(() => {});
  await world.wait(world.client().users.add("root", "secret"));
  await world.run(200);
  for (const machine of others) machine.crash("kept");
  ticks.mockRestore();
  await world.run(2000);
  const waiting = world.send("POST /v1/login", { at, body: '{"user": "root", "password": "secret"}' });
  await world.run(200);
  for (const machine of others) world.serve(machine);
  expect((await waiting.end()).status).toBe(200);
  expect(at.warnings.join("\n")).not.toContain("Refused a login");
});

test("the audit log records a request without credentials", async () => {
  const directory = mkdtempSync(`${tmpdir()}/kvraft-audit-`);
  const auditLog = `${directory}/audit`;
  const world = new HttpWorld(1);
  world.serve(world.machines[0]!, {}, { auditLog });
  const { users, auth } = world.client();
  await world.wait(users.add("root", "secret"));
  await world.wait(users.grant("root", "admin"));
  await world.wait(auth.enable());
  expect(await world.statusOf("GET /v1/snapshot")).toBe(401);
  await until(
    "the record",
    () => readFileSync(auditLog, "utf8").includes('"event":"refusal","request":"http"'),
    5000,
  );
  rmSync(directory, { recursive: true });
});

test("a member that has not applied the users yet answers the right password with 503, not with 401", async () => {
  const world = await HttpWorld.start(3);
  const at = world.follower;
  const others = world.machines.filter((machine) => machine !== at);
  at.crash("kept");
  const { users, auth } = world.client();
  await world.wait(users.add("root", "secret"));
  await world.wait(users.grant("root", "admin"));
  await world.wait(auth.enable());
  for (const machine of others) machine.crash("kept");
  world.serve(at);
  const put = () => world.send("PUT /v1/kv/key", { ...as("root"), at, body: "1" }).end();
  const logIn = () => world.ask("POST /v1/login", { at, body: '{"user": "root", "password": "secret"}' });
  const login = await logIn();
  // This put is let in without a check of its password, and waits for a leader.
  const early = put();
  await world.run(50);
  for (const machine of others) world.serve(machine);
  expect([login.status, (await early).status]).toEqual([503, 503]);
  await world.run(2000);
  expect([(await logIn()).status, (await put()).status]).toEqual([200, 201]);
});

describe("with users", () => {
  let world: HttpWorld;
  const manage = async (line: string, body: object = {}) =>
    expect((await world.ask(line, { ...as("root"), body: JSON.stringify(body) })).json).toEqual({ ok: true });
  /** Adds a user with a role of the same name, for the prefix "NAME/". Returns the headers with a token. */
  const addUser = async (name: string, access: string) => {
    await manage("POST /v1/users", { name, password: "secret" });
    await manage("POST /v1/roles", { name });
    await manage(`POST /v1/roles/${name}/grant`, { access, prefix: `${name}/` });
    await manage(`PUT /v1/users/${name}/roles/${name}`);
    const body = JSON.stringify({ user: name, password: "secret" });
    const { token } = (await world.ask("POST /v1/login", { body, at: world.leader! })).json;
    return { headers: { Authorization: `Bearer ${token}` } };
  };

  beforeAll(async () => {
    world = await HttpWorld.start(3);
    await manage("POST /v1/users", { name: "root", password: "secret" });
    await world.run(200);
    await manage("PUT /v1/users/root/roles/admin");
    await world.wait(world.client().auth.enable());
    await world.run(200);
  });

  test("a stranger gets 401 from every route but the public ones, before the body is read", async () => {
    const open: string[] = [];
    for (const route of routes)
      for (const headers of [{}, { Authorization: "Bearer forged" }])
        if ((await world.statusOf(lineOf(route), { headers })) !== 401) open.push(route.name);
    expect([...new Set(open)].sort().join(" ")).toBe(
      "live liveCheck login openApi ready readyCheck version whoAmI",
    );
    const refused = await world.ask("PUT /v1/kv/a", { headers: { "Content-Length": "1000" } });
    // The main port never asks a browser for a password.
    expect(refused.header("WWW-Authenticate")).toStartWith(world.usesHttp2 ? "Bearer" : "Basic");
  });

  test("no route keeps an administrator waiting", async () => {
    const finite = routes.filter(({ name }) => name !== "watch" && name !== "snapshot");
    for (const line of [...finite.map(lineOf), "POST /v1/leases?ttl=1s"])
      expect(`${line} ${await world.statusOf(line, as("root"))}`).toMatch(/ (20.|40[049])$/);
  });

  test("/v1/auth has the permissions of the caller's own roles, and none for a client without a login", async () => {
    const eve = await addUser("eve", "read");
    await addUser("other", "readwrite");
    await manage("POST /v1/roles", { name: "more" });
    await manage("POST /v1/roles/more/grant", { access: "write", keyBase64: "/wA=" });
    await manage("POST /v1/roles/more/grant", { access: "readwrite", start: "m", end: "p" });
    await manage("PUT /v1/users/eve/roles/more");
    await world.run(200);
    const { isAdmin, permissions } = (await world.ask("GET /v1/auth", eve)).json;
    expect(isAdmin).toBe(false);
    expect(new Set(permissions)).toEqual(
      new Set([
        { access: "read", prefix: "eve/" },
        { access: "write", keyBase64: "/wA=" },
        { access: "readwrite", start: "m", end: "p" },
      ]),
    );
    const root = (await world.ask("GET /v1/auth", as("root"))).json;
    expect([root.isAdmin, root.permissions]).toEqual([true, [{ access: "readwrite", prefix: "" }]]);
    for (const asked of [{}, as("eve", "wrong")])
      expect((await world.ask("GET /v1/auth", asked)).json).toEqual({ usersOn: true, writesAllowed: true });
  });

  test("a user with a range lists and undoes the changes of that range", async () => {
    const ray = await addUser("ray", "read");
    await manage("POST /v1/roles/ray/grant", { access: "readwrite", start: "span/b", end: "span/d" });
    const puts = ["span/a", "span/b", "span/d"].map((key) => `{"type":"put","key":"${key}","value":"1"}`);
    const { revision } = (await world.ask("POST /v1/txn", { ...as("root"), body: `{"then":[${puts}]}` }))
      .json;
    const range = "start=span/b&end=span/d";
    expect((await world.ask(`GET /v1/changes?${range}`, ray)).json.changes).toMatchObject([
      { revision, keys: [{ key: "span/b" }] },
    ]);
    expect(await world.statusOf("GET /v1/changes?start=span/a&end=span/d", ray)).toBe(403);
    expect(await world.statusOf(`POST /v1/undo?revision=${revision}&${range}`, ray)).toBe(200);
    const { records } = (await world.ask("GET /v1/kv?prefix=span/&keys", as("root"))).json;
    expect(records).toEqual([{ key: "span/a" }, { key: "span/d" }]);
  });

  test("lesson, one policy for all ports: a user reaches only the permitted keys, also right after an administrator", async () => {
    const ann = await addUser("ann", "readwrite");
    expect((await world.ask("GET /v1/auth", ann)).json).toEqual({
      usersOn: true,
      user: "ann",
      writesAllowed: true,
      isAdmin: false,
      permissions: [{ access: "readwrite", prefix: "ann/" }],
    });
    expect([
      await world.statusOf("PUT /v1/kv/ann/a", ann),
      await world.statusOf("GET /v1/kv/ann/a", ann),
    ]).toEqual([201, 200]);
    for (const path of ["kv/b", "kv", "history/b", "watch", "snapshot", "users", "roles", "leases", "locks"])
      expect([path, await world.statusOf(`GET /v1/${path}`, as("ann"))]).toEqual([path, 403]);
    for (const line of ["PUT /v1/kv/b", "DELETE /v1/kv/b", "PUT /v1/users/ann/roles/admin"])
      expect(await world.statusOf(line, ann)).toBe(403);
    const { roles } = (await world.ask("GET /v1/roles", as("root"))).json;
    expect(roles).toContainEqual({ name: "ann", permissions: [{ access: "readwrite", prefix: "ann/" }] });
  });

  test("a user who may only write can put, but not with a condition", async () => {
    const { headers } = await addUser("box", "write");
    expect(await world.statusOf("PUT /v1/kv/box/a", { headers })).toBe(200);
    expect(await world.statusOf("PUT /v1/kv/box/a", { headers: { ...headers, "If-None-Match": "*" } })).toBe(
      403,
    );
  });

  test.each([
    ["bob", "DELETE /v1/users/bob/roles/bob", {}, "ErrPermission"],
    ["cy", "POST /v1/roles/cy/revoke", { access: "read", prefixBase64: btoa("cy/") }, "ErrPermission"],
    ["di", "PUT /v1/users/di/password", { password: "new" }, "ErrUnauthenticated"],
    ["ed", "DELETE /v1/users/ed", {}, "ErrUnauthenticated"],
  ])("the stream, the token and the password of %s stop working after %s", async (name, line, body, code) => {
    const user = await addUser(name, "read");
    const stream = await world.send(`GET /v1/watch?prefix=${name}/`, user).has("progress");
    await manage(line, body);
    await world.ask(`PUT /v1/kv/${name}/a`, as("root"));
    expect((await stream.end()).received).toContain(code);
    expect(stream.events).toEqual([]);
    for (const asked of [user, as(name)])
      expect((await world.ask(`GET /v1/kv/${name}/a`, asked)).json.error.code).toBe(code);
  });

  test("a mistyped permission grants nothing", async () => {
    for (const keys of [
      {},
      { prefx: "a" },
      { prefixBase64: "!" },
      { prefix: null },
      { prefix: "a", key: "b" },
    ]) {
      const body = JSON.stringify({ access: "read", ...keys });
      expect(await world.statusOf("POST /v1/roles/any/grant", { ...as("root"), body })).toBe(400);
    }
  });

  test("an empty prefix or start grants nothing, and all says all keys", async () => {
    await manage("POST /v1/roles", { name: "wide" });
    const statusOf = (verb: string, keys: object) =>
      world.statusOf(`POST /v1/roles/wide/${verb}`, {
        ...as("root"),
        body: JSON.stringify({ access: "read", ...keys }),
      });
    const granted = async () =>
      (await world.ask("GET /v1/roles", as("root"))).json.roles.find(({ name }) => name === "wide")
        .permissions;
    for (const keys of [
      ...[{ prefix: "" }, { prefixBase64: "" }, { start: "" }, { start: "", end: "m" }, { end: "" }],
      ...[{ all: false }, { all: false, prefix: "" }, { all: true, prefix: "a" }, { all: true, end: "m" }],
    ])
      expect([keys, await statusOf("grant", keys)]).toEqual([keys, 400]);
    expect(await granted()).toEqual([]);
    for (const revoked of [{ prefix: "" }, { start: "" }, { all: true }]) {
      expect([await statusOf("grant", { all: true }), await granted()]).toEqual([
        200,
        [{ access: "read", prefix: "" }],
      ]);
      expect([await statusOf("revoke", revoked), await granted()]).toEqual([200, []]);
    }
    expect(await statusOf("grant", { end: "m" })).toBe(200);
  });

  test("wrong passwords cause a delay, and no response repeats them", async () => {
    let all = (await world.ask("POST /v1/login", { body: '{"password":hunter2}' })).received;
    for (let n = 0; n < 5; n++) all += (await world.ask("GET /v1/kv", as("nobody", `hunter2${n}`))).received;
    expect(all).toContain("Too many wrong passwords");
    expect(world.machines.flatMap(({ warnings }) => warnings).join("\n")).toMatch(
      /Refused a login of .* from .*: The name or/,
    );
    expect(all).not.toContain("hunter2");
  });
});

test("roles also limit stale reads, counts, locks and the deletion of a prefix", async () => {
  const world = await HttpWorld.start(3);
  const { users, roles, auth, leases } = world.client();
  const lease = await world.wait(leases.grant({ ttlMs: 600_000 }));
  for (const step of [
    () => users.add("root", "secret"),
    () => users.grant("root", "admin"),
    () => users.add("ann", "secret"),
    () => roles.add("own"),
    () => roles.grant("own", "readwrite", { prefix: "ann/" }),
    () => users.grant("ann", "own"),
    () => auth.enable(),
  ])
    await world.wait<unknown>(step());
  await world.run(300);
  for (const line of [
    "GET /v1/kv?prefix=NAME/&stale=1",
    "GET /v1/kv?prefix=NAME/&count=1",
    `POST /v1/locks/NAME/job?lease=${lease}`,
    `DELETE /v1/locks/NAME/job?lease=${lease}`,
    "DELETE /v1/kv?prefix=NAME/",
  ]) {
    const statusOf = (name, asked = {}) => world.statusOf(line.replace("NAME", name), asked);
    const all = [await statusOf("ann"), await statusOf("bob", as("ann")), await statusOf("ann", as("ann"))];
    expect(all, line).toEqual([401, 403, 200]);
  }
});

test("an idempotency key belongs to its user, and a repeat needs the permissions again", async () => {
  const world = await HttpWorld.start(1);
  const { users, roles, auth } = world.client();
  const setUp = async () => {
    for (const name of ["root", "ann"]) await users.add(name, "secret");
    await users.grant("root", "admin");
    await roles.add("r");
    await roles.grant("r", "readwrite", { prefix: "a" });
    await users.grant("ann", "r");
    await auth.enable();
  };
  await world.wait(setUp());
  const ask = (user: string, key: string, line: string, body = "") =>
    world.ask(line, { body, headers: { ...as(user).headers, "Idempotency-Key": key } });
  const increment = (user: string) =>
    ask(user, "i", "POST /v1/txn", '{"then":[{"type":"increment","key":"a"}]}');
  const sums = [];
  for (const user of ["ann", "root", "ann", "root"]) sums.push((await increment(user)).json.results[0].value);
  expect(sums).toEqual(["1", "2", "1", "2"]);
  expect((await ask("ann", "p", "PUT /v1/kv/ab")).status).toBe(201);
  await ask("root", "r", "POST /v1/roles/r/revoke", '{"access":"read","prefix":"a"}');
  expect([(await increment("ann")).status, (await ask("ann", "p", "PUT /v1/kv/ab")).status]).toEqual([
    403, 201,
  ]);
});

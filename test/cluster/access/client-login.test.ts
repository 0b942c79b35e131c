import { expect, spyOn, test } from "bun:test";
import { type KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import { KvraftClusterLevel } from "../../../src/client/level/cluster-level.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { tokenLifeMs } from "../../../src/service/access/access-limits.ts";
import { Logins } from "../../../src/service/access/logins.ts";
import { errorOf } from "../coordination/stage.ts";
import { alice, root, withUsers } from "./client-stage.ts";

const noLogin = { outcome: "refused", code: "ErrUnauthenticated" };
const noRight = { outcome: "refused", code: "ErrPermission" };

/** One call for each way in which the library sends requests. */
const calls: Record<string, (client: KVClient) => Promise<unknown>> = {
  put: (client) => client.put("k", "v"),
  get: (client) => client.get("k"),
  stale: (client) => client.getStale("k"),
  scan: (client) => Array.fromAsync(client.scan()),
  watch: (client) => client.watch({ from: 1000 }).started,
  renew: (client) => client.leases.renew("00000000000000ab"),
  lock: async (client) => (await client.lock("l")).release(),
  status: async (client) => expect(await client.status()).toMatchObject([{ reachable: true }]),
  members: (client) => client.members(),
  snapshot: async (client) => Array.fromAsync(await client.snapshot()),
  users: (client) => client.users.list(),
};

test(
  "every kind of call logs in again when its login has ended",
  withUsers(async ({ admin, as }) => {
    const client = as(root);
    for (const call of Object.values(calls)) {
      await call(client);
      await admin.users.setPassword(root.user, root.password);
      await call(client);
    }
  }),
);

test(
  "every kind of call is refused without a login, with a wrong password and with a forged token",
  withUsers(async ({ as }) => {
    for (const client of [as(), as({ ...root, password: "wrong" }), as({ token: "forged" })])
      for (const [name, call] of Object.entries(calls))
        expect([name, await errorOf(call(client))]).toMatchObject([name, noLogin]);
  }),
);

test(
  "many calls with a wrong password count as one wrong password",
  withUsers(async ({ as }) => {
    using logins = spyOn(Logins.prototype, "login");
    const client = as({ ...alice, password: "wrong" });
    const errors = await Promise.all(Array.from({ length: 50 }, () => errorOf(client.put("shop/k", "v"))));
    for (const error of errors) expect(error).toMatchObject(noLogin);
    expect(logins).toHaveBeenCalledTimes(1);
  }),
);

test(
  "writes, a watch, a snapshot and a lease outlive their logins; nothing is lost or repeated",
  withUsers(async ({ admin, as, sleep }) => {
    const client = as(root);
    const lease = await client.lease({ ttlMs: 600 });
    const snapshot = await client.snapshot({ fresh: true });
    const watch = client.watch({ key: "n" });
    await watch.started;
    await admin.users.setPassword(root.user, root.password);
    const sums: Promise<bigint>[] = [];
    for (; sums.length < 60; await sleep(1)) sums.push(client.increment("n"));
    expect(await Promise.all(sums)).toEqual(sums.map((_, at) => BigInt(at + 1)));
    const seen: number[] = [];
    for await (const { events } of watch)
      if (seen.push(Number(events[0]!.record!.valueText)) === sums.length) break;
    expect(seen).toEqual(sums.map((_, at) => at + 1));
    expect(await Array.fromAsync(snapshot)).not.toEqual([]);
    await sleep(700);
    expect(lease.lost.aborted).toBe(false);
  }, 3),
);

test(
  "further connections use a token; when it expires, only a client with the password goes on",
  withUsers(async ({ world, admin, as, sleep }) => {
    const byToken = as({ token: (await admin.auth.login(alice.user, alice.password)).token });
    expect([await admin.auth.status(), await byToken.auth.status()]).toMatchObject([
      { user: "root" },
      { user: "alice" },
    ]);
    using logins = spyOn(Logins.prototype, "login");
    const watch = as(alice).watch({ prefix: "shop/" });
    await watch.started;
    expect(logins.mock.calls.map(([{ type }]) => type)).toEqual(["password", "token"]);
    const ended = errorOf(Array.fromAsync(byToken.watch({ prefix: "shop/" })));
    await sleep(50);
    world.leader!.clock!.skewMs += tokenLifeMs;
    expect(await ended).toMatchObject({ ...noLogin, message: expect.stringContaining("expired") });
    expect(await errorOf(byToken.get("shop/k"))).toMatchObject(noLogin);
    const revision = await admin.put("shop/k", "v");
    expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ revision });
  }),
);

test(
  "a role on a prefix is enough for locks, leases, ranges and Level; a forbidden write blocks no later one",
  withUsers(async ({ admin, as }) => {
    const client = as(alice);
    const [refused] = await Promise.all([errorOf(client.put("other", "v")), client.put("shop/a", "1")]);
    expect(refused).toMatchObject(noRight);
    const lock = await client.lock("shop/lock");
    const next = as(alice).lock("shop/lock");
    await client.put("shop/b", "2", { whileHeld: lock });
    await lock.release();
    await (await next).release();
    const lease = await client.lease({ ttlMs: 5000 });
    await client.put("shop/c", "3", { lease });
    expect(await client.leases.show(lease)).toMatchObject({ keyCount: 1 });
    for await (const { isComplete } of client.follow({ prefix: "shop/" })) if (isComplete) break;
    const level = new KvraftClusterLevel(client, { prefix: "shop/" });
    expect(await level.keys().all()).toEqual(["a", "b", "c"]);
    await level.clear();
    await level.close();
    expect(await client.users.show("alice")).toEqual({ name: "alice", roles: ["shop"], hasPassword: true });
    for (const call of [
      () => client.users.list(),
      () => client.users.show("root"),
      () => client.roles.add("own"),
    ])
      expect(await errorOf(call())).toMatchObject(noRight);
    const watch = client.watch({ prefix: "shop/" });
    await watch.started;
    await admin.users.revoke("alice", "shop");
    expect(await errorOf(Array.fromAsync(watch))).toMatchObject(noRight);
  }),
);

test(
  "a client that connected before its user existed goes on when users are turned on",
  withUsers(async ({ admin, as }) => {
    await admin.auth.disable();
    const bob = { user: "bob", password: "secret of bob" };
    const [writer, asker] = [as(bob), as(bob)];
    await Promise.all([writer.put("shop/n", "0"), asker.get("shop/n")]);
    await admin.users.add(bob.user, bob.password);
    await admin.users.grant(bob.user, "shop");
    await admin.auth.enable();
    expect(await writer.increment("shop/n")).toBe(1n);
    expect(await asker.auth.status()).toMatchObject({ isEnabled: true, user: "bob" });
  }),
);

test(
  "a client that changes its own password goes on, and another client of that user does not",
  withUsers(async ({ admin, as }) => {
    const other = as(root);
    await other.get("k");
    await admin.users.setPassword("root", "new");
    await admin.put("k", "v");
    expect(await errorOf(other.put("k", "w"))).toMatchObject(noLogin);
  }),
);

test(
  "a write that is refused again after a new login is known to have changed nothing",
  withUsers(async ({ admin, as }) => {
    const client = as(alice);
    await client.put("shop/k", "v");
    await admin.users.setPassword(alice.user, alice.password);
    expect(await errorOf(client.put("other", "v"))).toMatchObject(noRight);
  }),
);

test(
  "status and stale reads work without a leader",
  withUsers(async ({ world, admin, as, sleep }) => {
    await admin.put("shop/k", "v");
    await sleep(200);
    const survivor = world.machines.find((machine) => machine !== world.leader);
    for (const machine of world.machines) if (machine !== survivor) machine.crash();
    expect(await as(alice).getStale("shop/k")).toMatchObject({ value: { value: toUtf8("v") } });
    expect((await as(alice).status()).filter(({ reachable }) => reachable)).toHaveLength(1);
  }, 3),
);

test("a typing error grants nothing, and no error or inspection shows a password", async () => {
  const url = "kvraft://127.0.0.1:9";
  for (const options of [
    { user: "a" },
    { password: "hidden" },
    { ...alice, token: "hidden" },
    { user: "a", password: "hidden".repeat(200) },
  ])
    expect(() => makeKVClient(url, options)).toThrow(/^Cannot (?!.*hidden)/);
  await using client = makeKVClient(url, alice);
  expect(Bun.inspect(client, { depth: 9 })).not.toContain(alice.password);
  for (const keys of [
    {},
    { prefx: "a" },
    { prefix: undefined },
    { start: "a", end: undefined },
    { key: "a", prefix: "" },
  ])
    expect(await errorOf(client.roles.grant("r", "read", keys as never))).toBeInstanceOf(TypeError);
  expect(await errorOf(client.users.add("a", undefined as never))).toBeInstanceOf(TypeError);
});

test(
  "a duplicate of a client that has changed its own password logs in with the new one",
  withUsers(async ({ admin }) => {
    await admin.users.setPassword("root", "a new secret");
    expect((await admin.duplicate().auth.status()).user).toBe("root");
  }),
);

test(
  "a client asks its function for the password again after a refusal, and its calls, locks and watches go on",
  withUsers(async ({ admin, as, world }) => {
    let [password, askedCount] = [alice.password, 0];
    const client = as({
      user: "alice",
      password: () => {
        askedCount++;
        return password;
      },
    });
    const lock = await client.lock("shop/lock", { ttlMs: 10_000 });
    const watch = client.watch({ key: "shop/tea" });
    await watch.started;
    const next = watch[Symbol.asyncIterator]().next();
    expect(askedCount).toBe(1);
    password = "first in the file";
    await admin.users.setPassword("alice", password);
    await client.put("shop/coffee", "1");
    await admin.users.setPassword("alice", "first in the cluster");
    await new Promise<void>((done) => world.clock.after(2000, done));
    password = "first in the cluster";
    await new Promise<void>((done) => world.clock.after(12_000, done));
    await client.duplicate().put("shop/tea", "1");
    expect([(await next).done, lock.signal.aborted]).toEqual([false, false]);
    await admin.users.setPassword("alice", "never in the file");
    expect(await errorOf(client.get("shop/tea"))).toMatchObject(noLogin);
    expect(await errorOf(watch[Symbol.asyncIterator]().next())).toMatchObject(noLogin);
  }),
);

test(
  "a function that fails, hangs or gives ever new wrong secrets ends the call, and one for tokens works",
  withUsers(async ({ admin, as }) => {
    let count = 0;
    for (const [password, text] of [
      [() => Promise.reject(new Error("the vault is shut")), "the vault is shut"],
      [() => new Promise<string>(() => {}), "has not answered in time"],
      [() => "", "found 0 bytes"],
      [() => `wrong ${count++}`, "the password is wrong"],
    ] as const) {
      const error = await errorOf(as({ user: "alice", password }).get("shop/tea"));
      expect(error).toMatchObject({ ...noLogin, message: expect.stringContaining(text) });
    }
    const client = as({ token: async () => (await admin.auth.login(root.user, root.password)).token });
    await client.put("k", "1");
    await admin.users.setPassword(root.user, root.password);
    await client.put("k", "2");
  }),
);

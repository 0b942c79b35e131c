// Goal: an operator's usual jobs take one command each, and obey the user's permissions.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { binary, cleanEnvironment, kvraft } from "../../support/processes/binary.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { GrpcClient } from "../etcd/clients.ts";
import { asRoot, etcdClientOf, started } from "../security/main-port-cluster.ts";
import { Terminal } from "../terminal.ts";

let cluster;
beforeAll(async () => {
  cluster = await started();
});
afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  await cleanUp();
});

const admin = (line) => cluster.cli([...line.split(" "), "--timeout=60s"]);

/** Adds a user. Returns a function that runs that user's commands, and the user's client. */
async function added(line) {
  const url = (await admin(`user add ${line} --url`)).stdout.trim();
  const { username: user, password } = new URL(url);
  const run = (words) => kvraft([...words.split(" "), "--timeout=60s"], { env: { KVRAFT_URL: url } });
  return { run, url, user, password, client: cluster.client({ user, password, timeoutMs: 60_000 }) };
}

test("a bad deploy is taken back, and the changes of other users stay", async () => {
  const [{ client: deploy }, { client: shop }] = [
    await added("deploy --prefix a/"),
    await added("shop --prefix a/"),
  ];
  for (const key of ["a/changed", "a/deleted", "a/both", "a/expired"]) await shop.put(key, "old");
  const good = await shop.put("a/theirs", "old");
  await deploy.put("a/expired", "bad", { ttlMs: 10 });
  for (const key of ["a/changed", "a/both", "a/new"]) await deploy.put(key, "bad");
  await deploy.delete("a/deleted");
  for (const key of ["a/both", "a/theirs", "a/good"]) await shop.put(key, "good");
  await until("the expiry", async () => (await shop.get("a/expired")) === undefined);

  expect((await admin("history --author deploy --limit 2")).stdout).toMatch(
    /^\d+\tdelete\ta\/deleted\n\d+\tput\ta\/new\n$/,
  );
  expect((await admin("history a/both --author deploy --limit 1")).stdout).toMatch(/^\d+\tput\tbad\n$/);
  expect(await admin(`rollback --author deplyo --to ${good} --yes`)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('no change by "deplyo"'),
  });
  expect((await admin("rollback --author deploy --backup file --yes")).stderr).toContain(
    "a backup has no authors",
  );
  expect(await admin(`rollback --author deploy --to ${good} --yes`)).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(
      /conflict a\/both\nrolled back 4 keys .*; left 1 key that others have changed too, .* --partial .*\n$/,
    ),
  });
  expect((await admin("list a/")).stdout).toBe(
    "a/both\tgood\na/changed\told\na/deleted\told\na/expired\told\na/good\tgood\na/theirs\tgood\n",
  );
  expect((await admin(`rollback --author deploy --to ${await shop.put("a/last", "")} --yes`)).code).toBe(0);
  await Promise.all([deploy.close(), shop.close()]);
});

test("a colleague who may only read sees who holds the locks of a prefix", async () => {
  const [{ run, client }, root] = [await added("reader --prefix b/ --read-only"), cluster.client()];
  const [lock] = [await root.lock("b/report"), await root.lock("c/hidden")];
  expect((await run("put b/a 1")).code).toBe(4);
  expect((await run("locks --prefix b/")).stdout).toMatch(
    new RegExp(`^b/report\\t${lock.fence}\\t[0-9a-f]{16}\\t0 waiting\\t.*${process.pid}.*\\n$`),
  );
  expect(JSON.parse((await run("locks --prefix b/ -o json")).stdout)).toMatchObject({
    name: "b/report",
    holder: { created: lock.fence },
    waiters: [],
  });
  for (const line of ["locks", "locks --prefix c/"])
    expect(await run(line)).toMatchObject({ code: 4, stdout: "" });
  expect((await admin("locks")).stdout.match(/^\S+/gm).sort()).toEqual(["b/report", "c/hidden"]);
  await Promise.all([client.close(), root.close()]);
});

test("a user who may take only one lock sees who holds it, and since when", async () => {
  const { run, client } = await added("worker --prefix nightly/");
  await client.lock("nightly");
  const { name, user, since } = JSON.parse((await run("locks --prefix nightly/ -o json")).stdout);
  expect([name, user]).toEqual(["nightly", "worker"]);
  expect(Math.abs(Date.parse(since) - Date.now())).toBeLessThan(120_000);
  await client.close();
});

test("--read-only takes over no role that may write", async () => {
  for (const line of ["role add left", "role grant left readwrite --prefix d/"]) await admin(line);
  expect((await admin("user add left --prefix d/ --read-only --url")).stderr).toContain("role delete");
  expect((await admin("user add left --read-only --url")).code).toBe(2);
});

const http = (path, options) =>
  fetch(`https://${cluster.address(0)}/${path}`, { ...options, tls: { ca: readFileSync(cluster.key.ca) } });
const olderPasswordOf = async (user) =>
  JSON.parse((await admin(`user show ${user} -o json`)).stdout).olderPassword;

test("user show lists the use of the older password and of its tokens, on every port", async () => {
  const { run, user, password, client } = await added("rotating --prefix r/");
  await client.close();
  const headers = { Authorization: `Basic ${btoa(`${user}:${password}`)}` };
  const newer = (await admin("user rotate rotating")).stdout.trim();
  await kvraft(["put", "r/a", "1"], { env: { KVRAFT_URL: newer } });
  expect((await admin("user show rotating")).stdout).toMatch(
    /\nolder password\n {2}\S+: no use since its start, /,
  );

  using etcd = new GrpcClient(cluster.address(0), { tls: cluster.key });
  const { token } = await etcd.call("Authenticate", { name: user, password });
  etcd.headers = { token };
  const bearer = { Authorization: `Bearer ${token}` };
  const useOf = async () => (await olderPasswordOf(user)).members[0].uses[0];
  const becomes = (connections) =>
    until(`${connections} connections`, async () => (await useOf()).connections === connections);
  for (const request of [
    () => http("v1/kv/r/a", { headers }),
    () => http("v1/kv/r/a", { headers: bearer }),
    // The port remembers the token from the first call on.
    ...[1, 2].map(() => () => etcd.call("Range", { key: "r/a" })),
    () => run("get r/a"),
  ]) {
    const beforeMs = Date.now();
    await request();
    expect((await useOf()).lastUsedMs).toBeGreaterThanOrEqual(beforeMs);
  }
  await becomes(0);
  expect((await admin("user show rotating")).stdout).toMatch(
    /: last used by 127.0.0.1, \d+s ago \(20.*Z\)\n$/,
  );

  const [idle, stop] = [
    cluster.client({ token, user: undefined, password: undefined }),
    new AbortController(),
  ];
  await idle.get("r/a");
  await http("v1/watch?key=r/a", { headers, signal: stop.signal });
  const watch = etcd.open("Watch", { createRequest: { key: "r/a" } });
  await watch.response(0);
  expect((await admin("user show rotating")).stdout).toEndWith(": in use by 127.0.0.1 (3 connections)\n");
  stop.abort();
  watch.stream.cancel();
  await idle.close();
  await becomes(0);

  const own = await run("user show rotating -o json");
  expect(JSON.parse(own.stdout)).toEqual({ name: user, roles: [user], hasPassword: true, isRotating: true });
});

test("at a terminal, --finish names who would be locked out and asks, but not in a script", async () => {
  const { client } = await added("finishing --prefix f/");
  await admin("user add operator --url");
  const env = { KVRAFT_URL: (await admin("user rotate operator")).stdout.trim() };
  await admin("user grant operator admin");
  await client.get("f/a");
  await admin("user rotate finishing");
  for (const [answer, code] of [
    ["n", 1],
    ["y", 0],
  ]) {
    await client.get("f/a");
    const terminal = new Terminal(["user", "rotate", "finishing", "--finish"], cluster.directory, env);
    await terminal.see("in use by 127.0.0.1 (1 connection)");
    await terminal.see("[y/N] ");
    terminal.press(`${answer}\r`);
    expect(await terminal.ended()).toBe(code);
  }
  await expect(client.get("f/a")).rejects.toMatchObject({ code: "ErrUnauthenticated" });
  await client.close();

  // The operator's own login is a use of the older password from here on.
  await admin("user rotate operator --finish");
  await admin("user rotate operator");
  const forking = ["-c", '"$0" user rotate operator --finish; exit $?', binary];
  // Without its option use_pty, sudo forks the command as this shell does.
  const sudo = join(cluster.directory, "sudo");
  symlinkSync("/bin/sh", sudo);
  let shown = "";
  const typed = Bun.spawn([sudo, ...forking], {
    env: cleanEnvironment(env),
    terminal: { data: (_, bytes) => (shown += Buffer.from(bytes)) },
  });
  await until("the question", () => shown.includes("[y/N] "));
  typed.terminal.write("n\r");
  expect(await typed.exited).toBe(1);
  typed.terminal.close();

  // With use_pty, sudo forks a second sudo, which gives the command a process group of its own, as `sh -m` does.
  const forks = ["-c", '"$@"; exit $?', "sh"];
  for (const shell of [["sh"], ["sh", ...forks, sudo, ...forks, sudo, "-m"]]) {
    const script = Bun.spawn([...shell, ...forking], {
      env: cleanEnvironment(env),
      terminal: { data: () => {} },
      timeout: 30_000,
    });
    expect(await script.exited).toBe(0);
    script.terminal.close();
    expect(await olderPasswordOf("operator")).toBeUndefined();
    env.KVRAFT_URL = (await admin("user rotate operator")).stdout.trim();
    await admin("user rotate operator --finish");
    await admin("user rotate operator");
  }
});

test("conflicts count on every port, at the keys of their conditions, and whileHeld grants no lease", async () => {
  const client = cluster.client({ timeoutMs: 60_000 });
  using etcd = await etcdClientOf(cluster);
  await client.put("s/hot", "0");
  const post = (body) => http("v1/txn", { ...asRoot, method: "POST", body });
  const lease = await etcd.call("LeaseGrant", { TTL: 600n });
  const { key } = await etcd.call("Lock", { name: "s/lock", lease: lease.ID });
  const whileHeld = { key, fence: (await client.getRecord(key)).created };
  const before = await client.activity();

  await client.compareAndSet("s/hot", "never", "1");
  await client.compareAndSet("s/hot", "never", "1", { whileHeld });
  let attempts = 0;
  await client.transact(async (tx) => {
    tx.put("s/order", await tx.get("s/hot"));
    if (attempts++ === 0) await client.compareAndSet("s/hot", "0", "1", { whileHeld });
  });
  await http("v1/kv/s/hot", { method: "PUT", body: "1", headers: { ...asRoot.headers, "If-Match": '"1"' } });
  await http("v1/kv/s/new", { ...asRoot, method: "PUT", body: "1" });
  for (const branch of ["then", "else"]) {
    const put = `"${branch}":[{"type":"put","key":"s/other","value":"1"}]`;
    expect((await post(`{"if":[{"type":"missing","key":"s/hot"}],${put}}`)).status).toBe(200);
  }
  await etcd.call("Txn", {
    compare: [{ key: "s/hot", target: 1, createRevision: 0n }],
    success: [{ requestPut: { key: "s/hot", value: "1" } }],
    failure: [{ requestRange: { key: "s/hot" } }],
  });
  for (let at = 0; at < 100; at++) await client.transact((tx) => tx.get("s/hot"), { whileHeld });

  const metrics = await (await http("metrics", asRoot)).text();
  expect(metrics.match(/(?<=^kvraft_transaction_conflicts_total).*/gm).sort()).toEqual([
    '{protocol="etcd"} 1',
    '{protocol="http"} 2',
    '{protocol="native"} 3',
  ]);
  const { total, keys } = JSON.parse((await admin("top -o json")).stdout);
  expect(keys.filter((row) => row.conflictsPerSecond > 0)).toMatchObject([
    { key: "s/hot", conflictsPerSecond: total.conflictsPerSecond },
  ]);
  expect(total.grantsPerSecond).toBeLessThan(before.total.grantsPerSecond + 1);
  expect((await admin("top")).stdout).toMatch(/^[\d.]+ conflicts\/s, of which [\d.]+ at s\/hot$/m);
  await client.close();
});

// Goal: an operator's usual jobs take one command each, and obey the user's permissions.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { kvraft } from "../../support/processes/binary.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { started } from "../security/main-port-cluster.ts";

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
  return { run, client: cluster.client({ user, password, timeoutMs: 60_000 }) };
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
      /conflict a\/both\nrolled back 4 keys .*; left 1 key that others have changed too\n$/,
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

test("--read-only takes over no role that may write", async () => {
  for (const line of ["role add left", "role grant left readwrite --prefix d/"]) await admin(line);
  expect((await admin("user add left --prefix d/ --read-only --url")).stderr).toContain("is in use");
  expect((await admin("user add left --read-only --url")).code).toBe(2);
});

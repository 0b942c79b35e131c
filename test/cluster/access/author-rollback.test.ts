import { expect, test } from "bun:test";
import { operations } from "../../../src/client/kv-client.ts";
import { authorSteps, planAuthorRollback } from "../../../src/client/writes/author-rollback.ts";
import { applySteps, planRollback } from "../../../src/client/writes/rollback.ts";
import { Prng } from "../../../src/env/prng.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { shellOf } from "../coordination/shell.ts";
import { alice, root, withUsers } from "./client-stage.ts";

// Goal: a rollback of one user's writes takes back no half of a transaction, and leaves no key of that user unnamed.

/** Runs a test in which alice deploys, and root is everybody else. */
function withDeploy(run) {
  return withUsers(async (stage) => {
    const write = (client, changes) =>
      client
        .transaction()
        .then(
          ...Object.entries(changes).map(([name, value]) =>
            value === undefined
              ? operations.delete(`shop/${name}`)
              : operations.put(`shop/${name}`, `${value}`),
          ),
        );
    const { admin } = stage;
    const deployer = stage.as(alice);
    const shell = shellOf(stage, () => stage.as(root));
    await run({
      ...stage,
      deploy: (changes) => write(deployer, changes),
      other: async (changes) => (await write(admin, changes)).revision,
      rollBack: (to, flags = "--yes") => shell(`rollback --author alice --to ${to} ${flags}`),
      shop: async () =>
        Object.fromEntries(
          await Array.fromAsync(admin.scan({ prefix: "shop/" }), (row) => [
            row.keyText.slice(5),
            Number(row.valueText),
          ]),
        ),
      async prepare(to) {
        const plan = await planRollback(admin, { start: toUtf8("shop/") }, { revision: to });
        const ofAuthor = await planAuthorRollback(admin, { ...plan, author: "alice", isPartial: false });
        return authorSteps(admin, ofAuthor, 0);
      },
    });
  });
}

test(
  "a transfer stays whole if others have changed one account, also by way of a second transfer",
  withDeploy(async ({ deploy, other, rollBack, shop }) => {
    const good = await other({ a: 100, b: 0, c: 0, d: 7 });
    await deploy({ a: 40, b: 60 });
    await deploy({ a: 30, c: 10 });
    await deploy({ d: 8 });
    await other({ b: 61 });
    const { status, out } = await rollBack(good);
    expect(out).toMatch(
      /^revert +shop\/d\nconflict shop\/a\nconflict shop\/b\nconflict shop\/c\n.*--partial/,
    );
    expect([status, await shop()]).toEqual([1, { a: 30, b: 61, c: 10, d: 7 }]);
    expect((await rollBack(good, "--yes --partial")).status).toBe(1);
    expect(await shop()).toEqual({ a: 100, b: 61, c: 0, d: 7 });
  }),
);

test(
  "what others wrote after the point comes back if the author has deleted or overwritten it",
  withDeploy(async ({ deploy, other, rollBack, shop }) => {
    const good = await other({ overwritten: 1 });
    await other({ deleted: 2, overwritten: 2 });
    await deploy({ deleted: undefined, overwritten: 1 });
    for (const _ of ["the rollback", "its repeat"]) {
      expect((await rollBack(good)).status).toBe(0);
      expect(await shop()).toEqual({ deleted: 2, overwritten: 2 });
    }
  }),
);

test(
  "a key is a conflict if others have built on an earlier write of the author, who then wrote last",
  withDeploy(async ({ deploy, other, rollBack, shop }) => {
    const good = await other({ counter: 0 });
    await deploy({ counter: 100 });
    await other({ counter: 101 });
    await deploy({ counter: 201 });
    expect(await rollBack(good)).toMatchObject({
      status: 1,
      out: expect.stringContaining("conflict shop/counter"),
    });
    expect([(await rollBack(good, "--yes --partial")).status, await shop()]).toEqual([0, { counter: 101 }]);
  }),
);

test(
  "an expiry is no write, and a key that had expired before the author's write is deleted",
  withDeploy(async ({ admin, as, sleep, deploy, rollBack, shop }) => {
    await admin.put("shop/b", "1");
    const good = await admin.put("shop/a", "1", { ttlMs: 1000 });
    await as(alice).put("shop/b", "2", { ttlMs: 1000 });
    await sleep(3000);
    await deploy({ a: 2 });
    expect([(await rollBack(good)).status, await shop()]).toEqual([0, { b: 1 }]);
  }),
);

test(
  "the preview names the deleted users, since the author's name may have been theirs",
  withDeploy(async ({ admin, as, deploy, other, rollBack }) => {
    const good = await other({ a: 1 });
    await deploy({ a: 2 });
    await admin.users.delete("alice");
    await admin.users.add("alice", alice.password);
    await admin.users.grant("alice", "shop");
    expect((await rollBack(good)).err).toMatch(/deleted users have changed them: id:\d+/);
    await as(alice).put("shop/b", "1");
    const { out, err } = await rollBack(good, "--dry-run -o json");
    expect(JSON.parse(out).deletedUsers).toEqual([err.match(/id:\d+/)[0]]);
  }),
);

test(
  "a write after the preview, or during the rollback, leaves its whole transaction alone",
  withDeploy(async ({ admin, deploy, other, prepare, shop }) => {
    const good = await other({ a: 1, b: 1, c: 1, d: 1, e: 1 });
    for (const changes of [{ a: 2, c: 2 }, { b: 2, d: 2 }, { e: 2 }]) await deploy(changes);
    const lazy = await prepare(good);
    await other({ a: 3 });
    const steps = await Array.fromAsync(lazy);
    expect(steps.map(({ action }) => action)).toEqual(["conflict", "conflict", "revert", "revert", "revert"]);
    await other({ d: 3 });
    expect((await applySteps(admin, steps, { again: "" })).counts).toMatchObject({ revert: 1, conflict: 4 });
    expect(await shop()).toEqual({ a: 3, b: 2, c: 2, d: 3, e: 1 });
  }),
);

test(
  "a rollback of several transactions divides none of the author's",
  withDeploy(async ({ admin, deploy, other, prepare }) => {
    const good = await other({ z: 0 });
    for (const last of ["x", "y"])
      await deploy(Object.fromEntries(Array.from({ length: 2500 }, (_, at) => [`${at}${last}`, 1])));
    const revisions = [];
    await applySteps(admin, await prepare(good), { again: "", onRevision: (each) => revisions.push(each) });
    const written = await Array.fromAsync(admin.changes({ since: revisions[0] - 1 }), ({ keys }) => [
      ...new Set(keys.map(({ keyText }) => keyText.at(-1))),
    ]);
    expect(written).toEqual([["y"], ["x"]]);
  }),
);

/** The rule, read forwards from a list of all writes. */
function expectedAfter(initial, history, isPartial) {
  const stateAt = (end) => Object.assign({}, initial, ...history.slice(0, end).map(({ changes }) => changes));
  const runs = new Map();
  for (const name of Object.keys(initial)) {
    const writes = [...history.keys()].filter((at) => name in history[at].changes);
    const run = writes.slice(writes.findLastIndex((at) => !history[at].isByAuthor) + 1);
    if (run.length > 0) runs.set(name, run);
  }
  const isWhole = (at) => Object.keys(history[at].changes).every((name) => runs.get(name)?.includes(at));
  for (let pass = 0; !isPartial && pass < history.length; pass++)
    for (const name of runs.keys())
      if (!history.every(({ isByAuthor, changes }, at) => !isByAuthor || !(name in changes) || isWhole(at)))
        runs.delete(name);
  const reverted = [...runs].map(([name, [first]]) => [name, stateAt(first)[name]]);
  return { ...stateAt(history.length), ...Object.fromEntries(reverted) };
}

test(
  "random histories end as the rule says",
  withDeploy(async ({ deploy, other, rollBack, shop }) => {
    const prng = new Prng(1);
    const initial = { a: 0, b: 0, c: 0, d: 0, e: 0, f: 0 };
    for (let round = 0; round < 150; round++) {
      const good = await other(initial);
      const history = Array.from({ length: prng.int(1, 7) }, (_, at) => ({
        isByAuthor: at === 0 || prng.chance(2, 3),
        changes: Object.fromEntries([0, 1].map(() => [prng.pick(Object.keys(initial)), prng.int(0, 2)])),
      }));
      for (const { isByAuthor, changes } of history) await (isByAuthor ? deploy : other)(changes);
      const isPartial = prng.chance(1, 3);
      await rollBack(good, isPartial ? "--yes --partial" : "--yes");
      expect(await shop(), JSON.stringify(history)).toEqual(expectedAfter(initial, history, isPartial));
    }
  }),
);

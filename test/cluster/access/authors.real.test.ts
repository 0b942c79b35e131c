import { expect, test } from "bun:test";
import { shellOf } from "../coordination/shell.ts";
import { errorOf, onStage } from "../coordination/stage.ts";
import { alice, withUsers } from "./client-stage.ts";

const usersOf = (client, options = {}) => Array.fromAsync(client.changes(options), ({ user }) => user);

test(
  "a change has its user, an expiry has none, and a deleted user is never a later one of that name",
  withUsers(async (stage) => {
    const { admin, world, sleep } = stage;
    const watch = admin.namespace("shop/").watch({ authors: true })[Symbol.asyncIterator]();
    await admin.get("wait for the watch");
    await sleep(100);
    const startMs = world.clock.wallMs();
    await stage.as(alice).put("shop/a", "1", { ttlMs: 2000 });
    await sleep(5000);
    await admin.put("shop/a", "2");
    const events = [];
    while (events.length < 3) events.push(...(await watch.next()).value.events);
    expect(events.map(({ user }) => user)).toEqual(["alice", undefined, "root"]);
    expect(events[0].timeMs - startMs).toBeWithin(-1000, 1000);
    expect(events[2].timeMs - startMs).toBeWithin(4000, 6000);
    await admin.users.delete("alice");
    await admin.users.add("alice", "another secret");
    const expected = ["root", undefined, expect.stringMatching(/^id:\d+$/)];
    expect(await usersOf(admin.namespace("shop/"))).toEqual(expected);
    const versions = await admin.namespace("shop/").versions("a", { authors: true }).toArray();
    expect(versions.map(({ user }) => user)).toEqual(expected);
    const run = shellOf(stage, () => stage.as({ user: "root", password: "secret of root" }));
    const time = String.raw`\d+\t\d{4}-\S+Z`;
    expect((await run("history shop/a --long")).out).toMatch(
      new RegExp(`^${time}\troot\tput\t2\n${time}\t-\tdelete\n${time}\tid:\\d+\tput\t1\n$`),
    );
    expect((await run("history shop/a --since 2s")).out).toMatch(/^\d+\tput\t2\n$/);
    const from = versions[0].revision;
    expect((await run(`watch shop/a --long --limit 1 --from ${from}`)).out).toMatch(
      new RegExp(`^${time}\troot\tput\tshop/a\t2\n$`),
    );
  }),
);

test(
  "a user sees and undoes nothing of keys that it may not read",
  withUsers(async (stage) => {
    const { admin } = stage;
    const secrets = Array.from({ length: 20 }, (_, at) => ({
      type: "put",
      key: `bank/secret${at}`,
      value: "",
    }));
    const both = await admin.batch([...secrets, { type: "put", key: "shop/a", value: "" }]);
    const hidden = await admin.put("bank/secret", "");
    const run = shellOf(stage, () => stage.as(alice));
    expect(await Array.fromAsync(stage.as(alice).changes({ prefix: "shop/" }))).toMatchObject([
      { revision: both, counts: { put: 1 }, keys: [{ keyText: "shop/a" }] },
    ]);
    for (const line of [
      "history --prefix=",
      "history --prefix shop",
      `undo ${both} --yes`,
      `undo ${hidden} --prefix bank/ --dry-run`,
    ]) {
      const { status, out, err } = await run(line);
      expect([status, out, err.includes("secret")]).toEqual([4, "", false]);
    }
    expect((await errorOf(usersOf(stage.client))).code).toBe("ErrUnauthenticated");
    expect((await run(`undo ${both} ${hidden} --prefix shop/ --yes`)).out).toBe(
      `delete   shop/a\nundid 1 key of revisions ${both}, ${hidden}\n`,
    );
    expect(await admin.count({ prefix: "bank/" })).toBe(21);
  }),
);

test(
  "undo names a key that was put and deleted again, and refuses what the history lacks",
  onStage(async (stage) => {
    const [run, { client }] = [shellOf(stage), stage];
    const first = await client.batch(["a", "b"].map((key) => ({ type: "put", key, value: "old" })));
    const revisions = [];
    await client.deleteRange({ prefix: "" }, { onRevision: (revision) => revisions.push(revision) });
    await client.put("b", "later");
    await client.delete("b");
    expect(await run(`undo ${revisions} --yes`)).toEqual({
      status: 1,
      out: `conflict b\nundid 0 keys of revision ${first + 1}, because 1 key changed since; --partial takes back the others\n`,
      err: "",
    });
    expect(await client.count()).toBe(0);
    expect(await run(`undo ${revisions} --yes --partial`)).toEqual({
      status: 1,
      out: `restore  a\nconflict b\nundid 1 key of revision ${first + 1}; left 1 key that changed since\n`,
      err: "",
    });
    expect(await usersOf(client, { limit: 2 })).toEqual([undefined, undefined]);
    await client.compact(first + 1);
    expect(await usersOf(client)).toHaveLength(3);
    expect(await run(`history --prefix= --since ${first} --limit 1`)).toMatchObject({
      status: 0,
      err: expect.stringContaining("missing"),
    });
    for (const [line, status, text] of [
      [`undo ${first + 1} --yes`, 4, "--backup"],
      [`undo ${first} --yes`, 4, "--backup"],
      [`rollback a --to ${first} --yes`, 4, "--backup"],
      ["undo 99 --yes", 4, "does not exist yet"],
      ["undo a --yes", 2, "wanted a revision"],
      ["undo 3", 2, "--yes"],
      ["history --prefix none", 1, "no changes"],
    ])
      expect(await run(line)).toEqual({ status, out: "", err: expect.stringContaining(text) });
  }),
);

test(
  "a time counts by the cluster's clock, however wrong the clock of the command's machine is",
  onStage(async (stage) => {
    const [run, { client, sleep }] = [shellOf(stage), stage];
    for (const value of ["older", "good", "bad"]) {
      await sleep(4000);
      await client.put("k", value);
    }
    const [, good] = await client.versions("k", { authors: true }).toArray();
    const time = new Date(good.timeMs + 2000).toISOString();
    expect((await run(`history k --since ${time}`)).out).toMatch(/^\d+\tput\tbad\n$/);
    expect((await run(`rollback k --to ${time} --yes`)).status).toBe(0);
    expect(await client.get("k")).toBe("good");
  }),
);

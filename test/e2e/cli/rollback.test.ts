import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp } from "../../support/processes/processes.ts";
import { Terminal } from "../terminal.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start({ nodes: 1 });
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

test("rollback shows and asks, and leaves a key that changes while it waits for the answer", async () => {
  const client = cluster.client({ timeoutMs: 20_000 });
  await client.put("p/a", "old");
  const to = await client.put("p/b", "old");
  await client.deleteRange({ prefix: "p/" });
  const ask = async () => {
    const terminal = new Terminal(
      ["-e", cluster.endpoints, "rollback", "--prefix", "p/", "--to", `${to}`],
      cluster.directory,
    );
    await terminal.see("restore  p/b");
    await terminal.see(`Roll back 2 keys from revision ${to + 1} to ${to}? [y/N] `);
    return terminal;
  };
  const refused = await ask();
  refused.press("\r");
  expect([await refused.ended(), await client.count({ prefix: "p/" })]).toEqual([1, 0]);

  const accepted = await ask();
  await client.put("p/b", "late");
  accepted.press("y\r");
  await accepted.see("conflict p/b");
  expect([await accepted.ended(), await client.get("p/a"), await client.get("p/b")]).toEqual([
    1,
    "old",
    "late",
  ]);
});

test("rollback and undo take all keys only with --all", async () => {
  const client = cluster.client({ timeoutMs: 20_000 });
  for (const name of ["rollback", "undo"]) {
    const [to, changed] = [await client.put("all", "old"), await client.put("all", "new")];
    const command = name === "undo" ? [name, `${changed}`] : [name, "--to", `${to}`];
    const refused = await cluster.cli([...command, "--prefix", "", "--yes"]);
    expect([refused.code, await client.get("all")]).toEqual([2, "new"]);
    expect([(await cluster.cli([...command, "--all", "--yes"])).code, await client.get("all")]).toEqual([
      0,
      "old",
    ]);
  }
});

test("a script rolls back one key, and must say --yes or --dry-run", async () => {
  const client = cluster.client({ timeoutMs: 20_000 });
  const to = await client.put("k", "old");
  for (const key of ["k", "k2"]) await client.put(key, "new");
  const rollBack = (...args) => cluster.cli(["rollback", ...args]);
  for (const args of [
    ["k", "--to", "1"],
    ["k", "--yes"],
    ["--to", "1", "--yes"],
    ["k", "--to", "x", "--yes"],
  ])
    expect((await rollBack(...args)).code).toBe(2);
  expect(JSON.parse((await rollBack("k", "--to", "1h", "--dry-run", "-o", "json")).stdout)).toMatchObject({
    dryRun: true,
    to: 1,
    keys: [{ action: "delete", key: "k" }],
  });
  expect(await rollBack("k", "--to", `${to}`, "--yes")).toMatchObject({
    code: 0,
    stdout: `revert   k\nrolled back 1 key from revision ${to + 2} to ${to}\n`,
  });
  expect([await client.get("k"), await client.get("k2")]).toEqual(["old", "new"]);
  await client.compact();
  expect((await rollBack("k", "--to", `${to}`, "--yes")).code).toBe(4);
});

test("at a terminal, a deletion, a sync and a rollback show the undo of exactly their own revisions", async () => {
  const client = cluster.client({ timeoutMs: 30_000 });
  const prefix = "it's $x/";
  const space = client.namespace(prefix);
  const puts = Array.from({ length: 6000 }, (_, at) => ({ type: "put", key: `${at}`, value: "1" }));
  const small = await space.put("a", "1");
  writeFileSync(join(cluster.directory, "a.env"), "b=1");
  const state = async () => [await space.count(), await space.get("a")];
  for (const [args, isLarge] of [
    [["import", "a.env", "--sync"], false],
    [["delete", "--yes"], true],
    [["rollback", "--to", `${small}`, "--yes"], true],
  ]) {
    if (args[0] === "delete")
      for (const directory of ["x/", "y/"]) await space.namespace(directory).batch(puts);
    const before = await state();
    let isOver = false;
    const other = (async () => {
      while (!isOver) await client.increment("other");
    })();
    const terminal = new Terminal(["-e", cluster.endpoints, ...args, "--prefix", prefix], cluster.directory);
    await terminal.see(` -e ${cluster.endpoints}\r\n`, 60_000);
    isOver = true;
    await Promise.all([other, terminal.ended()]);
    const [, line, revisions] = /to take this back: kvraft (undo ([\d ]+) .*)\r/.exec(terminal.shown);
    const own = await Array.fromAsync(space.changes({ limit: revisions.split(" ").length, maxKeys: 0 }));
    expect([
      own
        .reverse()
        .map(({ revision }) => revision)
        .join(" "),
      own.length > 1,
    ]).toEqual([revisions, isLarge]);
    expect(await state()).not.toEqual(before);
    expect(await Bun.spawn(["sh", "-c", `${binary} ${line} --yes`], { stdout: "ignore" }).exited).toBe(0);
    expect(await state()).toEqual(before);
  }
});

test("Ctrl-C in a rollback shows the undo of all that was written, and still ends a script", async () => {
  const client = cluster.client({ timeoutMs: 60_000 });
  const space = client.namespace("c/");
  const puts = Array.from({ length: 5000 }, (_, at) => ({ type: "put", key: `${at}`, value: "1" }));
  const empty = await client.put("before", "1");
  const backup = join(cluster.directory, "empty.kvraft");
  expect((await cluster.cli(["snapshot", "save", backup])).code).toBe(0);
  for (let directory = 0; directory < 12; directory++) await space.namespace(`${directory}/`).batch(puts);
  for (const args of [
    ["rollback", "--to", `${empty}`],
    ["rollback", "--backup", backup, "--to", "latest"],
  ]) {
    const since = await client.put("before", "1");
    const terminal = new Terminal(
      ["-e", cluster.endpoints, ...args, "--prefix", "c/", "--yes"],
      cluster.directory,
    );
    for await (const _ of space.watch({ prefix: "", from: since + 1 })) break;
    terminal.kill("SIGINT");
    await terminal.see(` -e ${cluster.endpoints}\r\n`, 60_000);
    await terminal.ended();
    expect(terminal.signal).toBe("SIGINT");
    const [, line, revisions] = /to take this back: kvraft (undo ([\d ]+) .*)\r/.exec(terminal.shown);
    const own = await Array.fromAsync(space.changes({ since, maxKeys: 0 }), ({ revision }) => revision);
    expect([own.reverse().join(" "), (await space.count()) > 0]).toEqual([revisions, true]);
    expect((await cluster.cli([...line.split(" "), "--yes"])).code).toBe(0);
    expect(await space.count()).toBe(60_000);
  }
});

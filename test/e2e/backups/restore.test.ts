import { Database } from "bun:sqlite";
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KeyRecord, KVClient } from "../../../src/client/kv-client.ts";
import { kvraft } from "../../support/processes/binary.ts";
import { Cluster } from "../../support/processes/cluster.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { restoreNote } from "../notes.ts";

// A majority is lost: all nodes are killed, and one directory is left. A backup is made from this directory without a server.
// Goal: a new cluster from this backup has every acknowledged write.

const keys = Array.from({ length: 120 }, (_, at) => `key ${at}`);

let cluster: Cluster;
let records: Map<string, KeyRecord>;
let revision = 0;
/** The remaining directory, with several runs in its store, and with newer entries in its log. */
let survivor: string;
let backup: string;

beforeAll(async () => {
  cluster = await Cluster.start({ limits: { memtableBytes: "64KiB" } });
  const client = cluster.client();
  for (let at = 0; at < keys.length; at += 10)
    await Promise.all(keys.slice(at, at + 10).map((key) => client.put(key, `first ${key} `.repeat(200))));
  const runsOf = (index: number) =>
    readdirSync(join(cluster.dataDir(index), "store")).filter((name) => name.endsWith(".run"));
  await until("a run in each store", () => [0, 1, 2].every((index) => runsOf(index).length > 0));
  await Promise.all(keys.slice(0, 40).map((key) => client.put(key, "second")));
  await client.delete(keys[7]!);
  await client.put("last", "acknowledged");
  records = await recordsOf(client);
  const leader = await cluster.awaitLeader();
  revision = (await cluster.status())[leader]!.revision!;
  for (const index of [0, 1, 2]) await cluster.kill9(index);
  survivor = cluster.dataDir(leader);
  backup = join(temporaryDirectory(), "left.kvraft");
}, 300_000);

afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  await cleanUp();
});

/** Returns the records of the keys that exist. */
async function recordsOf(client: KVClient): Promise<Map<string, KeyRecord>> {
  const names = [...keys, "last"];
  const found = await Promise.all(names.map((key) => client.getRecord(key)));
  return new Map(found.flatMap((record, at) => (record === undefined ? [] : [[names[at]!, record]])));
}

/** Makes a cluster whose directories are restored from the backup. Does not start it. */
async function restored(nodes: number): Promise<Cluster> {
  const next = new Cluster({ nodes });
  for (const { configPath } of next.servers)
    expect(await kvraft(["snapshot", "restore", backup, configPath])).toMatchObject({
      code: 0,
      stderr: restoreNote(nodes),
    });
  return next;
}

/** Starts the cluster, and compares every key. */
async function checkContent(next: Cluster): Promise<void> {
  for (const server of next.servers) server.start();
  await next.awaitLeader();
  const client = next.client();
  expect(await recordsOf(client)).toEqual(records);
  await client.put("after", "1");
  expect(await client.getRecord("after")).toMatchObject({
    created: revision + 2 ** 32 + 1,
    modified: revision + 2 ** 32 + 1,
    count: 1,
  });
  await next.awaitEqual();
}

test("a backup of a stopped server's directory is a file that SQLite reads, and does not change the directory", async () => {
  const listing = () =>
    readdirSync(survivor, { recursive: true, withFileTypes: true })
      .filter((item) => item.isFile() && !item.name.startsWith("LOCK"))
      .map(({ parentPath, name }) => `${name} ${Bun.hash(readFileSync(join(parentPath, name)))}`)
      .sort();
  const before = listing();
  const saved = await kvraft([
    "snapshot",
    "save",
    backup,
    "--data-dir",
    `${survivor}/`,
    "--uncommitted",
    "-o",
    "json",
  ]);
  expect(saved.code).toBe(0);
  expect(JSON.parse(saved.stdout)).toMatchObject({ file: backup, keys: records.size, revision });
  expect(listing()).toEqual(before);
  expect(readdirSync(join(backup, ".."))).toEqual(["left.kvraft"]);

  using database = new Database(backup, { readonly: true });
  const rows = database.query("SELECT CAST(key AS TEXT) AS key, modified, count FROM kv").all() as {
    key: string;
    modified: number;
    count: number;
  }[];
  const found = new Map(rows.map(({ key, ...life }) => [key, life]));
  expect([...found.keys()]).toEqual([...records.keys()].sort());
  for (const [key, { modified, count }] of records) expect(found.get(key)).toEqual({ modified, count });

  const inspected = await kvraft(["snapshot", "inspect", backup]);
  expect(inspected).toMatchObject({ code: 0, stderr: "" });
  expect(inspected.stdout).toContain(`state: revision ${revision}, entry `);
}, 300_000);

test("without --uncommitted, stderr names the entries that are not in the backup", async () => {
  const path = join(temporaryDirectory(), "committed");
  const saved = await kvraft(["snapshot", "save", path, "--data-dir", survivor, "-o", "json"]);
  expect(saved.code).toBe(0);
  if (JSON.parse(saved.stdout).revision < revision)
    expect(saved.stderr).toMatch(
      /"note":"(entry \d+ of the log is|entries \d+ to \d+ of the log are) not in the backup/,
    );
});

test("three servers that restore the backup form one cluster with every acknowledged write", async () => {
  await using next = await restored(3);
  await checkContent(next);
  expect(new Set((await next.status()).map((node) => node.clusterId)).size).toBe(1);
  for (const index of [0, 1, 2]) expect(await next.stop(index)).toBe(0);
  for (const index of [0, 1, 2]) expect((await kvraft(["doctor", next.dataDir(index)])).code).toBe(0);
}, 300_000);

test("one server that restores the backup is a cluster, and survives kill -9", async () => {
  await using next = await restored(1);
  await checkContent(next);
  await next.kill9(0);
  next.restart(0);
  await next.awaitLeader();
  expect(await next.client().get("after")).toBe("1");
}, 300_000);

test("a corrupt backup is refused with status 1, and nothing is written", async () => {
  const directory = temporaryDirectory();
  const damaged = join(directory, "damaged");
  cpSync(backup, damaged);
  const bytes = readFileSync(damaged);
  bytes[bytes.lastIndexOf("acknowledged")]! ^= 1;
  writeFileSync(damaged, bytes);
  const next = new Cluster({ nodes: 1 });
  const [server] = next.servers;
  const refused = await kvraft(["snapshot", "restore", damaged, server!.configPath]);
  expect(refused).toMatchObject({
    code: 1,
    stdout: "",
    stderr: expect.stringContaining("its checksum fails"),
  });
  expect(existsSync(next.dataDir(0))).toBe(false);
  expect((await kvraft(["snapshot", "inspect", damaged])).code).toBe(1);
  expect((await kvraft(["snapshot", "inspect", server!.configPath])).code).toBe(1);
});

test("an existing file and a directory that is not empty are refused with status 2, and do not change", async () => {
  const next = new Cluster({ nodes: 1 });
  const [server] = next.servers;
  mkdirSync(next.dataDir(0), { recursive: true });
  writeFileSync(join(next.dataDir(0), "mine"), "mine");
  const refused = await kvraft(["snapshot", "restore", backup, server!.configPath]);
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining("the directory is not empty") });
  expect(readdirSync(next.dataDir(0))).toEqual(["mine"]);

  const before = readFileSync(backup);
  const again = await kvraft(["snapshot", "save", backup, "--data-dir", survivor]);
  expect(again).toMatchObject({ code: 2, stderr: expect.stringContaining("no backup is ever overwritten") });
  expect(readFileSync(backup).equals(before)).toBe(true);
});

test("the directory of a running server is refused with status 2", async () => {
  await using one = await Cluster.start({ nodes: 1 });
  const path = join(temporaryDirectory(), "file");
  const refused = await kvraft(["snapshot", "save", path, "--data-dir", one.dataDir(0)]);
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining("a server uses it") });
  expect(existsSync(path)).toBe(false);
}, 30_000);

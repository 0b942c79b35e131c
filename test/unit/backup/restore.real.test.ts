/**
 * The servers of a restored cluster have exactly the keys of the backup, agree without messages during the restore,
 * and accept new writes.
 */
import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Address } from "../../../src/address/address.ts";
import { BackupReader, type CheckedBackup } from "../../../src/backup/backup-reader.ts";
import { saveStopped } from "../../../src/backup/save.ts";
import { clientEndsOf, type KVClient, makeKVClient } from "../../../src/client/kv-client.ts";
import type { ServerConfig } from "../../../src/config/config.ts";
import { defaultHistory, defaultLimits, defaultTimings } from "../../../src/config/defaults.ts";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { BunNet } from "../../../src/env/net/bun-net.ts";
import { realEnv } from "../../../src/env/real-env.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import { localPrefix } from "../../../src/kv/keys.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { examineDataDirectory } from "../../../src/offline/examination.ts";
import { findDirectory } from "../../../src/offline/open.ts";
import { restore } from "../../../src/offline/restore.ts";
import { StoppedNode } from "../../../src/offline/stopped-node.ts";
import { type KVServer, startKVServer } from "../../../src/server/kv-server.ts";
import { cleanUp, temporaryDirectory, userRow, writeBackup } from "../../support/state/directories.ts";
import { World } from "../cli/world.ts";

const servers = new Set<KVServer>();

afterAll(async () => {
  await Promise.all([...servers].map((server) => server.stop()));
  cleanUp();
});

function freeAddresses(count: number): Address[] {
  const acceptors = Array.from({ length: count }, () =>
    new BunNet().listen("127.0.0.1", 0, () => {
      throw new Error("nobody connects here");
    }),
  );
  for (const acceptor of acceptors) acceptor.close();
  return acceptors.map(({ port }) => ({ host: "127.0.0.1", port }));
}

function configOf(directory: string, addresses: readonly Address[], me: number): ServerConfig {
  return {
    me,
    servers: addresses,
    dataDir: join(directory, `n${me}`),
    timings: defaultTimings,
    limits: defaultLimits,
    history: defaultHistory,
    logLevel: "info",
  };
}

async function restoreFrom(path: string, config: ServerConfig): Promise<number> {
  const reader = new BackupReader(path);
  const env = realEnv();
  try {
    findDirectory(env.disk, config.dataDir, "restore into");
    return await restore(finish(reader.check()), reader.rows(), { env, config, progress: () => {} });
  } finally {
    reader.close();
  }
}

function finish<T>(steps: Generator<unknown, T>): T {
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

function checkedOf(path: string): CheckedBackup {
  const reader = new BackupReader(path);
  try {
    return finish(reader.check());
  } finally {
    reader.close();
  }
}

async function start(config: ServerConfig): Promise<KVServer> {
  const server = await startKVServer(config);
  servers.add(server);
  return server;
}

async function stop(server: KVServer): Promise<void> {
  await server.stop();
  servers.delete(server);
}

function clientOf(addresses: readonly Address[]): KVClient {
  return makeKVClient(clientEndsOf(addresses), { timeoutMs: 10_000 });
}

const users = [
  userRow("", "the empty key", 7),
  userRow("a", "1", 100, 60),
  ...Array.from({ length: 500 }, (_, at) => userRow(`key${1000 + at}`, "v".repeat(at * 10), (at % 90) + 1)),
  userRow(Uint8Array.of(0xff, 0), Uint8Array.of(0, 255), 12, 2),
];

test("three servers with the same backup form one cluster with its keys and revisions", async () => {
  const directory = temporaryDirectory();
  const path = join(directory, "backup");
  writeBackup(path, users);
  const addresses = freeAddresses(3);
  const configs = addresses.map((_, me) => configOf(directory, addresses, me));
  for (const config of configs) expect(await restoreFrom(path, config)).toBe(100 + 2 ** 32);
  for (const { dataDir } of configs) {
    const env = { disk: new BunDisk(), tables: new SqliteTables() };
    expect(finish(examineDataDirectory(env, dataDir))).toMatchObject({ ok: true, notes: [] });
  }
  await Promise.all(configs.map(start));
  await using client = clientOf(addresses);
  for (const { key, value, created, modified, count } of users)
    expect(await client.getRecord(key.slice(1))).toEqual({
      value: Buffer.from(value),
      created,
      modified,
      count,
    });
  // New sessions open at once, although the lease time is above the birth times of all old sessions.
  await client.put("a", "2");
  expect(await client.getRecord("a")).toMatchObject({ created: 41, modified: 2 ** 32 + 101, count: 61 });
  expect(await client.get("no such key")).toBeUndefined();
}, 30_000);

test("a server that joins a restored cluster gets the restored keys, not only the later writes", async () => {
  const directory = temporaryDirectory();
  const path = join(directory, "backup");
  writeBackup(path, users);
  const [first, second] = freeAddresses(2) as [Address, Address];
  const config = configOf(directory, [first], 0);
  await restoreFrom(path, config);
  await start(config);
  await using client = clientOf([first]);
  await client.put("after", "1");
  const joining = { ...configOf(directory, [second], 0), dataDir: join(directory, "joining") };
  servers.add(await startKVServer(joining, { join: first }));
  let learner: string | undefined;
  while (learner === undefined) {
    const { members } = await client.members();
    learner = members.find(({ role, lag, match }) => role === "learner" && lag === 0 && match! > 0)?.nodeId;
    await Bun.sleep(20);
  }
  await client.changeMembers({ promote: [learner] });
  await client.transferLeadership(learner);
  for (const { key, value } of users)
    expect((await client.getRecord(key.slice(1)))?.value).toEqual(Buffer.from(value));
  expect(await client.get("after")).toBe("1");
}, 30_000);

test("a restore does not change a directory that is not empty, and an empty backup can be restored", async () => {
  const directory = temporaryDirectory();
  const path = join(directory, "backup");
  writeBackup(path, []);
  const config = configOf(directory, freeAddresses(1), 0);
  mkdirSync(join(config.dataDir, "sub"), { recursive: true });
  await expect(restoreFrom(path, config)).rejects.toMatchObject({ code: "EXISTS" });
  expect(readdirSync(config.dataDir)).toEqual(["sub"]);
  const other = { ...config, dataDir: join(directory, "deep", "er") };
  await restoreFrom(path, other);
  const server = await start(other);
  await using client = clientOf(other.servers);
  expect(await client.get("a")).toBeUndefined();
  await client.put("a", "1");
  expect(await client.getRecord("a")).toMatchObject({ created: 2 ** 32 + 101 });
  await stop(server);
  await expect(restoreFrom(path, other)).rejects.toMatchObject({ code: "EXISTS" });
}, 20_000);

test("a backup of a stopped node contains the writes in its log, and its directory does not change", async () => {
  const directory = temporaryDirectory();
  const config = configOf(directory, freeAddresses(1), 0);
  const server = await start(config);
  const client = clientOf(config.servers);
  for (let at = 0; at < 50; at++) await client.put(`k${at % 20}`, `${at}`);
  await client.delete("k3");
  const revision = (await client.status())[0]!.revision!;
  const records = new Map<string, unknown>();
  for (let at = 0; at < 20; at++) records.set(`k${at}`, await client.getRecord(`k${at}`));
  // The copy looks like the directory after kill -9: the store has nothing of the last writes.
  const copy = join(directory, "copy");
  Bun.spawnSync(["cp", "-r", config.dataDir, copy]);
  await client.close();
  await stop(server);
  for (const dataDir of [copy, config.dataDir]) {
    const listing = () =>
      Bun.spawnSync([
        "sh",
        "-c",
        `cd ${dataDir} && find . -type f ! -name 'LOCK*' | sort | xargs sha256sum`,
      ]).stdout.toString();
    const env = { disk: new BunDisk(), tables: new SqliteTables() };
    const lines: string[] = [];
    const before = listing();
    const node = StoppedNode.open({
      env,
      directory: dataDir,
      withUncommitted: true,
      report: (line) => lines.push(line),
    });
    finish(node.replay());
    const path = join(directory, `of-${dataDir === copy ? "copy" : "stopped"}`);
    const options = { createdAt: "now", version: "test", progress: () => {} };
    const backup = await saveStopped(path, node, options);
    node.close();
    expect(listing()).toBe(before);
    expect(backup).toMatchObject({ revision, keys: 19 });
    const restored = configOf(join(directory, `new-${backup.index}-${dataDir.length}`), freeAddresses(1), 0);
    await restoreFrom(path, restored);
    expect(checkedOf(path).revision).toBe(revision);
    const next = await start(restored);
    await using reader = clientOf(restored.servers);
    for (const [key, record] of records) expect(await reader.getRecord(key)).toEqual(record as never);
    await stop(next);
  }
}, 30_000);

test("a node that crashed during the installation of a snapshot can be backed up with the state that a start would have", async () => {
  const directory = temporaryDirectory();
  const path = join(directory, "backup");
  writeBackup(path, users);
  const config = configOf(directory, freeAddresses(1), 0);
  await restoreFrom(path, config);
  const first = await start(config);
  await using firstClient = clientOf(config.servers);
  expect(await firstClient.get("a")).toBe("1");
  await stop(first);
  const env = realEnv();
  const store = Store.open(env, join(config.dataDir, "store"));
  const scan = store.scanDurable({ limit: localPrefix });
  await new Promise<void>((installed, refused) => {
    const install = store.beginInstall({ consumed: () => {}, installed, refused });
    for (let rows = scan.read(65_536); rows !== undefined; rows = scan.read(65_536)) install.add(rows);
    install.finish({ sequence: 2 ** 32 + 100, applied: { index: 70, term: 4 } });
  });
  scan.close();
  store.close();
  const node = StoppedNode.open({ env, directory: config.dataDir, withUncommitted: false, report: () => {} });
  finish(node.replay());
  expect(node).toMatchObject({ index: 70, term: 4, revision: 2 ** 32 + 100, uncommitted: undefined });
  node.close();
  const server = await start(config);
  await using client = clientOf(config.servers);
  expect(await client.get("a")).toBe("1");
  await stop(server);
}, 20_000);

test("entries that may not be committed are reported, and are left out unless the user asks for them", async () => {
  const directory = temporaryDirectory();
  const config = configOf(directory, freeAddresses(1), 0);
  const server = await start(config);
  const client = clientOf(config.servers);
  // The leader records its boot by an entry, which must not follow the last put.
  while (server.services.member?.changes.cluster === undefined) await Bun.sleep(5);
  for (let at = 0; at < 5; at++) await client.put(`k${at}`, "v");
  const copy = join(directory, "copy");
  Bun.spawnSync(["cp", "-r", config.dataDir, copy]);
  await client.close();
  await stop(server);
  const env = { disk: new BunDisk(), tables: new SqliteTables() };
  const open = (withUncommitted: boolean) => {
    const node = StoppedNode.open({ env, directory: copy, withUncommitted, report: () => {} });
    finish(node.replay());
    const { revision, index, uncommitted } = node;
    node.close();
    return { revision, index, uncommitted };
  };
  const without = open(false);
  const { uncommitted } = without;
  // The commit index of the last write is saved with the next write.
  expect(uncommitted?.first).toBe(without.index + 1);
  expect(without.revision).toBeLessThan(6);
  expect(open(true)).toEqual({ revision: 6, index: uncommitted!.last, uncommitted });
});

test("a restore into the top of a disk of its own is not held up by lost+found", async () => {
  const directory = temporaryDirectory();
  const path = join(directory, "backup");
  writeBackup(path, users);
  const config = configOf(directory, freeAddresses(1), 0);
  mkdirSync(join(config.dataDir, "lost+found"), { recursive: true });
  await restoreFrom(path, config);
  const server = await start(config);
  await using client = clientOf(config.servers);
  expect(await client.get("a")).toBe("1");
  await stop(server);
}, 20_000);

test("a directory that no server would start on is backed up with a warning that says what the backup may lack", async () => {
  const directory = temporaryDirectory();
  const config = configOf(directory, freeAddresses(1), 0);
  const server = await start(config);
  const client = clientOf(config.servers);
  await client.put("early", "1");
  const copy = join(directory, "copy");
  Bun.spawnSync(["cp", "-r", config.dataDir, copy]);
  for (let at = 0; at < 20; at++) await client.put(`late ${at}`, "1");
  await client.close();
  await stop(server);
  const save = async (name: string) => {
    const saved = await new World().run(
      "snapshot",
      "save",
      join(directory, name),
      "--data-dir",
      config.dataDir,
    );
    expect(saved.status).toBe(0);
    return saved.err;
  };
  expect(await save("whole")).toBe("");
  for (const [name, what] of [
    ["condemned", "its state is wrong"],
    ["condemned-boots", "it lacks writes that were acknowledged"],
  ] as const) {
    writeFileSync(join(config.dataDir, name), "why");
    expect(await save(`of ${name}`)).toContain(
      `warning: "${config.dataDir}" was given up, because ${what}: use another node's directory if there is one`,
    );
    rmSync(join(config.dataDir, name));
  }
  for (const part of ["log", "store"]) {
    rmSync(join(config.dataDir, part), { recursive: true });
    renameSync(join(copy, part), join(config.dataDir, part));
  }
  expect(await save("of a part")).toContain(`warning: the log in "${config.dataDir}" was longer`);
}, 20_000);

test("a directory whose store is ahead of its log is not backed up", async () => {
  const directory = temporaryDirectory();
  const config = configOf(directory, freeAddresses(1), 0);
  const [log, copy] = [join(config.dataDir, "log"), join(directory, "copy")];
  for (const key of ["early", "late"]) {
    const server = await start(config);
    const client = clientOf(config.servers);
    await client.put(key, "1");
    await client.close();
    await stop(server);
    if (key === "early") Bun.spawnSync(["cp", "-r", log, copy]);
  }
  rmSync(log, { recursive: true });
  renameSync(copy, log);
  const saved = await new World().run(
    "snapshot",
    "save",
    join(directory, "file"),
    "--data-dir",
    config.dataDir,
  );
  expect(saved.err).toMatch(
    /the store has applied entry \d+ of term \d+, and the log ends at \d+; use another/,
  );
  expect(saved.status).toBe(2);
}, 20_000);

test("a node that never made its store is backed up from its log alone", async () => {
  const directory = temporaryDirectory();
  const config = configOf(directory, freeAddresses(1), 0);
  const server = await start(config);
  const client = clientOf(config.servers);
  await client.put("key", "value");
  await client.close();
  await stop(server);
  rmSync(join(config.dataDir, "store"), { recursive: true });
  const path = join(directory, "file");
  const saved = await new World().run(
    "snapshot",
    "save",
    path,
    "--data-dir",
    config.dataDir,
    "--uncommitted",
  );
  expect(saved).toMatchObject({ status: 0, out: expect.stringContaining("saved 1 key (") });
  expect(existsSync(join(config.dataDir, "store"))).toBe(false);
}, 20_000);

test("a directory that is missing, is in use, or has no cluster yet is refused with its name", () => {
  const directory = temporaryDirectory();
  const env = { disk: new BunDisk(), tables: new SqliteTables() };
  const open = (path: string) => () =>
    StoppedNode.open({ env, directory: path, withUncommitted: false, report: () => {} });
  expect(open(join(directory, "no"))).toThrow(`Cannot back up "${directory}/no": there is no such directory`);
  writeFileSync(join(directory, "file"), "");
  expect(open(directory)).toThrow("it holds no identity");
});

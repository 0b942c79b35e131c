import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SnapshotSource } from "../../../src/backup/save.ts";
import type { StateRow } from "../../../src/backup/state-row.ts";
import { runCommandLine } from "../../../src/cli/main/commands.ts";
import { encodeRecord } from "../../../src/leveldb/record.ts";
import { type Bytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import {
  cleanUp,
  stateOf,
  temporaryDirectory,
  userRow,
  writeBackup,
} from "../../support/state/directories.ts";
import { FakeKvError, World } from "./world.ts";

afterAll(cleanUp);

/** Encodes rows as one chunk of a snapshot (leveldb/install/row-chunk.ts). */
function chunkOf(rows: readonly StateRow[]): Bytes {
  const writer = new ByteWriter();
  for (const { key, value, created, modified, count } of rows) {
    const fixed = { isTombstone: false, isComplete: true };
    const record = encodeRecord({ ...fixed, created, count, value });
    writer.varint(modified);
    writer.varint(key.length);
    writer.varint(record.length);
    writer.raw(key);
    writer.raw(record);
  }
  return writer.take();
}

const users = [userRow("a", "1", 7), userRow("b", "22", 100, 60)];

/** Makes a world whose cluster sends these chunks as its snapshot. */
function worldWith(chunks: readonly Bytes[], rowCount: number | undefined, failure?: Error): World {
  const world = new World();
  world.client.source = sourceOf(chunks, rowCount, failure);
  return world;
}

function sourceOf(chunks: readonly Bytes[], rowCount: number | undefined, failure?: Error): SnapshotSource {
  return {
    clusterId: "00000000000000c1",
    index: 40,
    term: 3,
    bytes: 1000,
    rowCount,
    async *[Symbol.asyncIterator]() {
      yield* chunks;
      if (failure !== undefined) throw failure;
    },
  };
}

const chunks = [chunkOf(stateOf(users).slice(0, 2)), chunkOf([]), chunkOf(stateOf(users).slice(2))];

const clusterOfOne = expect.stringMatching(
  /^authentication is disabled .*; it has no users\nkvraft: warning: .* makes a cluster of one\. .* with --join, .*\n$/,
);

describe("snapshot save", () => {
  test("with - writes a whole backup or nothing to a pipe, and leaves no temporary file", async () => {
    const [directory, before] = [temporaryDirectory(), process.env["TMPDIR"] ?? ""];
    const args = ["snapshot", "save", "-"];
    process.env["TMPDIR"] = directory;
    try {
      const world = worldWith(chunks, 5);
      expect(await runCommandLine(world, args)).toBe(0);
      writeFileSync(join(directory, "piped"), world.takeBytes());
      expect((await world.run("snapshot", "inspect", join(directory, "piped"))).out).toContain(
        "content: 2 keys",
      );
      world.isReaderGone = true;
      expect((await world.run(...args)).status).toBe(5);
      world.stdout.isTerminal = true;
      expect(await world.run(...args)).toMatchObject({ status: 2, out: "" });
      const broken = worldWith(chunks, 5, new FakeKvError("not-done", "lost"));
      expect(await broken.run(...args)).toMatchObject({ status: 3, out: "" });
      expect(readdirSync(directory)).toEqual(["piped"]);
    } finally {
      process.env["TMPDIR"] = before;
    }
  });

  test("writes the present state of the leader into a file, and prints what it contains", async () => {
    const path = join(temporaryDirectory(), "file");
    const world = worldWith(chunks, 5);
    expect(await world.run("snapshot", "save", path)).toEqual({
      status: 0,
      out: `saved 2 keys (5 bytes) at revision 100, entry 40 of term 3, in "${path}"\n`,
      err: "",
    });
    expect(world.client.snapshots).toEqual([{ fresh: true }]);
    const terminal = new World();
    terminal.stdout.isTerminal = true;
    expect((await terminal.run("snapshot", "inspect", path)).out).toMatch(/checksum: \w{64}, valid\n$/);
    const { status, out } = await world.run("snapshot", "inspect", path);
    expect({ status, out: out.replace(/made: .*/, "made: ...").replace(/: \w{64}/, ": ...") }).toEqual({
      status: 0,
      out: [
        "cluster: 00000000000000c1",
        "state: revision 100, entry 40 of term 3, level 1",
        "content: 2 keys, 5 bytes",
        "made: ...",
        "checksum: ..., whole",
        "",
      ].join("\n"),
    });
    const { err } = await world.run("snapshot", "inspect", path, "-o", "json");
    expect(err).toBe("");
  });

  test("reads the named server, and shows the progress at a terminal", async () => {
    const path = join(temporaryDirectory(), "file");
    const world = worldWith(chunks, 5);
    world.stderr.isTerminal = true;
    const { out, err } = await world.run("snapshot", "save", path, "--server", "h:7", "-o", "json");
    expect(JSON.parse(out)).toMatchObject({ file: path, keys: 2, bytes: 5, index: 40, revision: 100 });
    expect(err).toStartWith("\r\x1b[Ksaving: ");
    expect(err).toEndWith("B of about 1000B\r\x1b[K");
    expect(world.client.snapshots).toEqual([{ fresh: true, from: { host: "h", port: 7 } }]);
  });

  test("overwrites no file, and asks no server before", async () => {
    const path = join(temporaryDirectory(), "file");
    writeFileSync(path, "mine");
    const world = worldWith(chunks, 5);
    expect(await world.run("snapshot", "save", path)).toEqual({
      status: 2,
      out: "",
      err: `kvraft: Cannot write the backup "${path}": the file exists, and no backup is ever overwritten; choose another name\n`,
    });
    expect(readFileSync(path, "utf8")).toBe("mine");
    expect(world.opened).toBeUndefined();
  });

  const failing: [name: string, world: () => World, status: number, message: string][] = [
    [
      "the snapshot is gone",
      () => worldWith(chunks.slice(0, 1), undefined, new FakeKvError("not-done", "it is gone; begin again")),
      3,
      "it is gone; begin again",
    ],
    ["rows are missing", () => worldWith(chunks, 6), 2, "5 rows have come, and it has 6"],
    ["a chunk is no chunk", () => worldWith([Uint8Array.of(1, 2, 3)], 1), 2, "Cannot back up the state: "],
    ["there is no meta record", () => worldWith([chunkOf(users)], 2), 2, "Cannot back up the state: "],
  ];
  for (const [name, makeWorld, status, message] of failing)
    test(`leaves nothing when ${name}: status ${status}`, async () => {
      const directory = temporaryDirectory();
      const result = await makeWorld().run("snapshot", "save", join(directory, "file"));
      expect(result).toMatchObject({ status, out: "", err: expect.stringContaining(message) });
      expect(readdirSync(directory)).toEqual([]);
    });

  test("refuses wrong arguments, and tells how to correct them", async () => {
    const world = new World();
    for (const [args, message] of [
      [["f", "--server", "x"], '--server is "x", must be host:port'],
      [["f", "--server", "h:1", "--data-dir", "d"], "--server and --data-dir cannot be used together"],
      [["f", "--uncommitted"], "--uncommitted needs --data-dir"],
      [[""], 'snapshot save found "", wanted the name of a file'],
      [["f", "--data-dir", "/no/such"], 'Cannot back up "/no/such": there is no such directory'],
    ] as const) {
      const { status, err } = await world.run("snapshot", "save", ...args);
      expect([status, err]).toEqual([2, expect.stringContaining(message)]);
    }
  });
});

describe("snapshot inspect and restore", () => {
  const config = (dataDir: string) =>
    toUtf8(`{me: 0, servers: [{ip: 127.0.0.1, port: 5991}], dataDir: ${JSON.stringify(dataDir)}}`);

  test("restore takes its settings from the environment when there is no file", async () => {
    const directory = temporaryDirectory();
    const path = join(directory, "file");
    writeBackup(path, users);
    const world = new World();
    const missing = await world.run("snapshot", "restore", path);
    expect([missing.status, missing.err]).toEqual([
      2,
      expect.stringContaining("KVRAFT_SERVERS and KVRAFT_ME"),
    ]);
    world.environment = {
      ...{ KVRAFT_ME: "0", KVRAFT_SERVERS: "[{ip: 127.0.0.1, port: 5991}]" },
      KVRAFT_DATADIR: join(directory, "data"),
    };
    const made = await world.run("snapshot", "restore", path);
    expect([made.status, made.err]).toEqual([0, clusterOfOne]);
    expect(made.out).toContain(`prepared "${directory}/data" with 2 keys`);
  });

  test("restore makes a directory, and refuses one that is not empty", async () => {
    const directory = temporaryDirectory();
    const path = join(directory, "file");
    writeBackup(path, users);
    const world = new World();
    world.files.set("n.yml", config(join(directory, "data")));
    const made = await world.run("snapshot", "restore", path, "n.yml");
    expect(made).toMatchObject({ status: 0, err: clusterOfOne });
    expect(made.out).toMatch(
      /^prepared ".*data" with 2 keys at revision 4294967396, for place 0 of 1; start the server\n$/,
    );
    expect(await world.run("snapshot", "restore", path, "n.yml", "--data-dir", directory)).toMatchObject({
      status: 2,
      err: `kvraft: Cannot restore into "${directory}": the directory is not empty; move what is there away, or name another one by --data-dir. One server of a cluster that lives is never restored: move its directory aside and start it with --join\n`,
    });
    const other = [`--data-dir=${directory}/other/`, "-o", "json"];
    const { out } = await world.run("snapshot", "restore", path, "n.yml", ...other);
    expect(JSON.parse(out)).toMatchObject({
      dataDir: `${directory}/other`,
      me: 0,
      servers: 1,
      keys: 2,
      revision: 100 + 2 ** 32,
    });
    // The output has no cluster id, because the cluster is not formed yet.
    expect(Object.keys(JSON.parse(out)).sort()).toEqual([
      "checksum",
      "dataDir",
      "keys",
      "me",
      "revision",
      "servers",
    ]);
    expect(await world.run("snapshot", "restore", path, "n.yml", "--token", "drill")).toMatchObject({
      status: 0,
    });
  });

  test("a corrupt backup ends with status 1, and nothing is written", async () => {
    const directory = temporaryDirectory();
    const path = join(directory, "file");
    writeBackup(path, users);
    const bytes = readFileSync(path);
    const at = bytes.lastIndexOf("22");
    bytes.write("23", at);
    writeFileSync(path, bytes);
    const world = new World();
    world.files.set("n.yml", config(join(directory, "data")));
    const err = `kvraft: Cannot use the backup "${path}": its checksum fails; it is corrupt, use another one\n`;
    expect(await world.run("snapshot", "inspect", path)).toEqual({ status: 1, out: "", err });
    expect(await world.run("snapshot", "restore", path, "n.yml")).toEqual({ status: 1, out: "", err });
    writeFileSync(path, "text");
    expect(await world.run("snapshot", "inspect", path)).toMatchObject({
      status: 1,
      err: `kvraft: Cannot read the backup "${path}": it is corrupt, or not a backup (file is not a database); use another one\n`,
    });
    expect(existsSync(join(directory, "data"))).toBe(false);
  });

  test("a backup that is compressed, or given as the configuration, is not called corrupt", async () => {
    const world = new World();
    const path = join(temporaryDirectory(), "backup.gz");
    writeFileSync(path, Bun.gzipSync("SQLite format 3"));
    expect(await world.run("snapshot", "inspect", path)).toMatchObject({
      status: 2,
      err: expect.stringContaining("unpack it with gunzip first"),
    });
    world.files.set("backup", toUtf8("SQLite format 3\0"));
    expect(await world.run("snapshot", "restore", "n.yml", "backup")).toMatchObject({
      status: 2,
      err: expect.stringContaining("check the order of the arguments"),
    });
  });

  test("a missing file or configuration ends with status 2", async () => {
    const world = new World();
    expect(await world.run("snapshot", "inspect", "/no/such")).toEqual({
      status: 2,
      out: "",
      err: 'kvraft: Cannot read the backup "/no/such": there is no such file\n',
    });
    expect(await world.run("snapshot", "restore", "/no/such", "n.yml")).toMatchObject({
      status: 2,
      err: 'kvraft: Cannot read the configuration "n.yml": there is no such file; to write one, run: kvraft init n.yml\n',
    });
    world.files.set("n.yml", config("/no/such/data"));
    expect(await world.run("snapshot", "restore", "/no/such", "n.yml")).toMatchObject({ status: 2 });
  });
});

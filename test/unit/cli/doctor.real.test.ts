/** Runs `kvraft doctor` on real directories. Goal: it finds all corruption, and changes nothing. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ServerConfig } from "../../../src/config/config.ts";
import { defaultLimits, defaultTimings } from "../../../src/config/defaults.ts";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { mayLackLocks, advice as pieces } from "../../../src/lib/advice.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { Persister } from "../../../src/raftlog/persister.ts";
import { createBoots, DataDirectory } from "../../../src/replica/datadir/data-directory.ts";
import {
  type DirectoryIdentity,
  type Identity,
  unstartedIdentity,
  writeIdentity,
} from "../../../src/replica/datadir/identity.ts";
import { membersOf, noMembers } from "../../../src/replica/members/members.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { World } from "./world.ts";

const root = mkdtempSync(join(tmpdir(), "kvraft-doctor-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));
const whole = join(root, "whole");
const disk = new BunDisk();
const nodeId = "00000000000000a1" as NodeId;
const identity: Identity = {
  state: "formed",
  place: 0,
  nodeId,
  clusterId: "00000000000000c1",
  members: membersOf([{ nodeId, address: "127.0.0.1:5001", role: "voter" }], []),
  origin: undefined,
};

/** Makes the data directory of a node with one log entry and one flushed store file. */
beforeAll(async () => {
  const tables = new SqliteTables();
  const config = { dataDir: whole, limits: defaultLimits, timings: defaultTimings } as ServerConfig;
  const env = { disk, tables, workers: new MemoryWorkers({ disk, tables }), random32: () => 1 };
  disk.createFolder(whole);
  createBoots(disk, whole);
  writeIdentity(disk, whole, identity);
  const data = new DataDirectory(
    env as unknown as ConstructorParameters<typeof DataDirectory>[0],
    config,
    identity,
    () => {},
  );
  await new Promise<void>((resolve, reject) =>
    data.bootstrap(identity, (error) => (error ? reject(error) : resolve())),
  );
  data.close(true);
  const store = Store.open(env, data.storeDirectory, { createIfMissing: true });
  for (let at = 0; at < 50; at++) store.put(toUtf8(`kkey ${at}`), new Uint8Array(300).fill(at), 1);
  store.flush({ index: 1, term: 1 });
  store.close();
});

function copyOf(name: string): string {
  const directory = join(root, name);
  cpSync(whole, directory, { recursive: true });
  return directory;
}

function flip(path: string, offset: number): void {
  const bytes = readFileSync(path);
  bytes[offset]! ^= 0x10;
  writeFileSync(path, bytes);
}

/** Returns the names, sizes, times and contents of all files. */
function stateOf(directory: string): unknown[] {
  return (readdirSync(directory, { recursive: true }) as string[]).sort().map((name) => {
    const stat = statSync(join(directory, name));
    return [name, stat.size, stat.mtimeMs, stat.isFile() ? Bun.hash(readFileSync(join(directory, name))) : 0];
  });
}

test("doctor prints a summary of a whole directory, and does not change it", async () => {
  const directory = copyOf("summary");
  writeFileSync(join(directory, "LOCK"), "");
  const before = stateOf(directory);
  const { status, out, err } = await new World().run("doctor", `${directory}//`);
  expect([status, err]).toEqual([0, ""]);
  expect(out).toMatch(
    new RegExp(
      [
        "^identity: node 00000000000000a1 of cluster 00000000000000c1, formed, place 0 of 1",
        "log: entries 1 to 1, term 1, 1 segment, \\d+ bytes",
        "store: sequence 1, applied entry 1 of term 1, 1 run, 1 file, 50 rows, \\d+ bytes",
        `"${directory}" is whole\n$`,
      ].join("\n"),
    ),
  );
  expect(stateOf(directory)).toEqual(before);
});

test("at a terminal, doctor counts servers from 1, and calls the directory intact", async () => {
  const world = new World();
  world.stdout.isTerminal = true;
  expect((await world.run("doctor", copyOf("terminal"))).out).toMatch(
    /formed, server 1 of 1\n.* is intact\n$/s,
  );
});

test("doctor describes the identity of a joined server, and of a directory that was restored from a backup", async () => {
  const directory = copyOf("identities");
  const lineOf = async (changed: DirectoryIdentity) => {
    writeIdentity(disk, directory, changed);
    return (await new World().run("doctor", directory)).out.split("\n")[0];
  };
  expect(await lineOf({ ...identity, state: "joined", members: noMembers })).toBe(
    "identity: node 00000000000000a1 of cluster 00000000000000c1, joined",
  );
  expect(await lineOf(unstartedIdentity("prepared", 2, { checksum: "a1", servers: "a:1", level: 1 }))).toBe(
    "identity: prepared from a backup for place 2, and no server has started on it",
  );
});

test("doctor shows the term of the last log entry, not the later term of a vote", async () => {
  const directory = copyOf("voted");
  const log = Persister.open(disk, join(directory, "log"), identity, { segmentBytesMax: 65_536 }, () => {});
  const hardState = { term: 9, vote: "00000000000000a2" as NodeId, commit: 1 };
  await new Promise<void>((resolve, reject) =>
    log.saveRaftState({ hardState, entries: [] }, (error) => (error ? reject(error) : resolve())),
  );
  log.close();
  const { status, out } = await new World().run("doctor", directory);
  expect(status).toBe(0);
  expect(out).toContain("log: entries 1 to 1, term 1, ");
});

test("doctor prints every problem to stdout, with status 1", async () => {
  const directory = copyOf("damaged");
  const run = join(directory, "store/000001.run");
  flip(run, readFileSync(run).lastIndexOf(new Uint8Array(300).fill(7)) + 20);
  flip(join(directory, "identity"), 20);
  const { status, out, err } = await new World().run("doctor", directory);
  expect([status, err]).toEqual([1, ""]);
  const advice = pieces.replaceNode.kvraft;
  expect(out).toContain(
    `wrong: "${directory}/identity"; found: its checksum fails; wanted: an intact identity; ${advice}\n`,
  );
  expect(out).toMatch(
    new RegExp(
      `wrong: "${run}" block \\d+; found: the checksum does not match; wanted: the block as it was written; ${advice}\n`,
    ),
  );
  expect(out).toEndWith(`2 findings in "${directory}"; nothing was changed\n`);
});

test("-o json prints the same as one object", async () => {
  const directory = copyOf("json");
  const before = await new World().run("doctor", "-o", "json", directory);
  expect(before).toMatchObject({ status: 0, err: "" });
  expect(JSON.parse(before.out)).toMatchObject({
    ok: true,
    findings: [],
    notes: [],
    identity: { nodeId, state: "formed" },
    log: { firstIndex: 1, lastIndex: 1, segments: 1 },
    store: { applied: { index: 1, term: 1 }, rows: 50 },
  });
  rmSync(join(directory, "identity"));
  rmSync(join(directory, "store/000001.run"));
  const { status, out } = await new World().run("doctor", "-o", "json", directory);
  expect([status, out.indexOf("\n")]).toEqual([1, out.length - 1]);
  expect(JSON.parse(out)).toMatchObject({
    ok: false,
    findings: [
      { code: "IDENTITY", file: `${directory}/identity`, found: "no such file" },
      { code: "CORRUPTION", file: `${directory}/store/000001.run`, found: "no such file" },
    ],
    identity: null,
    store: { rows: 50 },
  });
});

test("a directory that is in use, is missing, or is not a data directory is refused with status 2", async () => {
  const directory = copyOf("locked");
  const lock = disk.lock(join(directory, "LOCK"))!;
  const locked = await new World().run("doctor", directory);
  lock.release();
  expect(locked).toEqual({
    status: 2,
    out: "",
    err: `kvraft: Cannot check "${directory}": another process uses it; stop the server that has it as its dataDir, and try again. ${mayLackLocks}\n`,
  });
  expect((await new World().run("doctor", directory)).status).toBe(0);
  const missing = await new World().run("doctor", join(root, "no"));
  expect([missing.status, missing.out]).toEqual([2, ""]);
  expect(missing.err).toStartWith(`kvraft: Cannot check "${root}/no": there is no such directory; `);
  const other = join(root, "other");
  mkdirSync(other);
  const none = await new World().run("doctor", other);
  expect([none.status, none.out]).toEqual([2, ""]);
  expect(none.err).toStartWith(`kvraft: Cannot check "${other}": it is not a data directory: `);
  expect(readdirSync(other)).toEqual([]);
  expect((await new World().run("doctor")).status).toBe(2);
  expect((await new World().run("doctor", "")).status).toBe(2);
});

test("at a terminal, stderr shows the progress, which is erased at the end", async () => {
  const world = new World();
  world.stderr.isTerminal = true;
  const { out, err, status } = await world.run("doctor", copyOf("terminal"));
  expect(status).toBe(0);
  expect(err.replaceAll("\r\x1b[K", "|")).toMatch(/^(\|checking the (log|store): \d+%)+\|$/);
  expect(out).not.toContain("\r");
  // A dumb terminal would print the control sequences as text, so it gets no progress.
  const dumb = new World();
  Object.assign(dumb.stderr, { isTerminal: true, isDumb: true });
  expect(await dumb.run("doctor", copyOf("dumb"))).toMatchObject({ status: 0, err: "" });
});

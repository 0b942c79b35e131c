import { describe, expect, test } from "bun:test";
import type { CheckEnv } from "../../../src/leveldb/check/check-store.ts";
import { filesOf, readManifest, writeManifest } from "../../../src/leveldb/manifest.ts";
import { advice, mayLackLocks } from "../../../src/lib/advice.ts";
import { concatBytes } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { type Diagnosis, examineDataDirectory } from "../../../src/offline/examination.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { readIdentity, writeIdentity } from "../../../src/replica/datadir/identity.ts";
import { membersOf } from "../../../src/replica/members/members.ts";
import type { CrashDisk, Fate } from "../../support/simulated/crash-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { World } from "../../support/simulated/world.ts";

// Goal: the doctor finds nothing wrong in a directory that a node has written, however the node ended, and finds corruption in
// any part of the directory.
// Method: real nodes on disks in memory, with changed bytes.

const directory = "data";

function examine(disk: CrashDisk): Diagnosis {
  const env: CheckEnv = { disk, tables: new MemoryTables(disk) };
  const before = disk.snapshot();
  const { operations } = disk;
  const steps = examineDataDirectory(env, directory);
  for (let step = steps.next(); ; step = steps.next()) {
    if (!step.done) continue;
    expect(disk.snapshot()).toEqual(before);
    // The doctor only syncs the newest segment and its directory.
    expect(disk.operations - operations).toBe(pathsOf(disk, "log", ".log").length > 0 ? 2 : 0);
    return step.value;
  }
}

/** Returns the file and the found text of each finding. */
function briefly(disk: CrashDisk): string[] {
  return examine(disk).findings.map(({ file, found }) => `${file}: ${found}`);
}

/** Returns a world whose nodes have flushed more than once. */
async function filledWorld(count: number, seed = 1): Promise<World> {
  const world = new World(count, seed, { memtableBytes: 3000, segmentBytes: 20_000 });
  world.start();
  await world.until(() => world.leader !== undefined, "a leader");
  const client = world.client();
  for (let at = 0; at < 40; at++) await world.wait(client.put(`key ${at % 15}`, `${at} ${"v".repeat(300)}`));
  await world.wait(client.delete("key 3"));
  return world;
}

const stopped = await (async () => {
  const world = await filledWorld(1);
  await world.stop();
  return world.machines[0]!.disk;
})();

function flip(disk: CrashDisk, path: string, offset: number): void {
  disk.raw(path)[offset]! ^= 0x10;
}

function pathsOf(disk: CrashDisk, part: string, ending: string): string[] {
  return disk
    .list(`${directory}/${part}`)
    .filter((name) => name.endsWith(ending))
    .map((name) => `${directory}/${part}/${name}`);
}

describe("a whole directory", () => {
  test("of a stopped node gives a summary", () => {
    const diagnosis = examine(stopped);
    expect(diagnosis).toMatchObject({ ok: true, findings: [] });
    const { identity, log, store } = diagnosis;
    expect(identity).toEqual(readIdentity(stopped, directory));
    expect(log).toMatchObject({ firstIndex: 1, hardState: { term: 2 } });
    const manifest = readManifest(stopped, `${directory}/store`);
    expect(store).toMatchObject({ applied: { index: log!.lastIndex }, files: filesOf(manifest).length });
    expect(store!.files).toBeGreaterThan(1);
  });

  for (const fate of ["lost", "kept", "torn"] as const satisfies Fate[])
    test(`is also the directory after a power cut (${fate})`, async () => {
      for (let seed = 1; seed <= 3; seed++) {
        const world = await filledWorld(3, seed);
        const client = world.client(500);
        for (let at = 0; at < 12; at++) {
          void client.put(`late ${at}`, "v".repeat(200)).catch(() => {});
          await world.run(world.prng.int(0, 3));
        }
        for (const machine of world.machines) {
          machine.crash(fate);
          expect(briefly(machine.disk)).toEqual([]);
        }
      }
    });

  test("may belong to a node that is in no cluster yet", async () => {
    const world = new World(3);
    world.machines[1]!.start();
    await world.run(50);
    await world.machines[1]!.stop();
    const { ok, identity, log, store } = examine(world.machines[1]!.disk);
    expect([ok, identity?.state, log, store]).toEqual([true, "alone", undefined, undefined]);
  });

  test("may have a torn tail and leftover files, which are only notes", () => {
    const disk = stopped.copy();
    const segment = pathsOf(disk, "log", ".log").at(-1)!;
    const bytes = disk.raw(segment);
    disk.replace(segment, concatBytes([bytes, new Uint8Array(40), Uint8Array.of(1, 2, 3)]));
    for (const path of [`${directory}/store/000999.run`, `${directory}/store/MANIFEST.new`, `${segment}.tmp`])
      disk.replace(path, new Uint8Array(5));
    const { ok, notes } = examine(disk);
    expect(ok).toBe(true);
    expect(notes).toEqual([
      expect.stringMatching(
        /^".*\.log" has a torn tail of 43 bytes at byte \d+: the next start cuts it off, /,
      ),
      `1 file left over from what was cut off or replaced, which the next start removes: "${segment}.tmp"`,
      expect.stringMatching(
        /^2 files left over from what was cut off or replaced, which the next start removes: "data\/store\//,
      ),
    ]);
  });
});

describe("damage", () => {
  test("in several parts at once is reported completely, with advice", () => {
    const disk = stopped.copy();
    const [segment] = pathsOf(disk, "log", ".log");
    const runs = pathsOf(disk, "store", ".run");
    flip(disk, `${directory}/identity`, 12);
    flip(disk, segment!, 4096 + 40);
    flip(disk, runs[0]!, 30);
    disk.remove(runs[1]!);
    const { ok, findings, identity, log, store } = examine(disk);
    expect([ok, identity]).toEqual([false, undefined]);
    expect([...new Set(findings.map(({ file }) => file))].toSorted()).toEqual(
      [`${directory}/identity`, segment!, runs[0]!, runs[1]!].toSorted(),
    );
    for (const finding of findings) expect(finding.advice).toBe(advice.replaceNode.kvraft);
    // The parts without corruption are still shown.
    expect(store!.rows).toBeGreaterThan(10);
    expect(log!.segments).toBe(pathsOf(disk, "log", ".log").length);
  });

  test("in any file of the directory is found", () => {
    // The store has all entries of the oldest segment, so the log may have dropped it.
    const [, ...segments] = pathsOf(stopped, "log", ".log");
    const isOldest = (path: string) => path.endsWith(".log") && !segments.includes(path);
    const files = [...stopped.snapshot().keys()].filter((path) => !path.endsWith("LOCK") && !isOldest(path));
    expect(files.length).toBeGreaterThan(5);
    for (const path of files) {
      const missing = stopped.copy();
      missing.remove(path);
      expect(briefly(missing).length, `without ${path}`).toBeGreaterThan(0);
      for (const offset of [0, 9, 25]) {
        const damaged = stopped.copy();
        flip(damaged, path, offset);
        // The file has two slots, and one of them is enough.
        if (path.endsWith("admitted")) flip(damaged, path, 8192 + offset);
        const found = examine(damaged).findings.map(({ file }) => file);
        expect([...new Set(found)], `byte ${offset} of ${path}`).toEqual([path]);
      }
    }
  });

  test("a log that lacks the last applied entry, or has another term there, is found", () => {
    const shorter = stopped.copy();
    const segments = pathsOf(shorter, "log", ".log");
    expect(segments.length).toBeGreaterThan(1);
    for (const path of segments.slice(1)) shorter.remove(path);
    expect(briefly(shorter)).toEqual([
      expect.stringMatching(/^data\/log: its end after batch \d+$/),
      expect.stringMatching(/^data\/log: no entry \d+: it ends at entry \d+$/),
    ]);
    const other = stopped.copy();
    const manifest = readManifest(other, `${directory}/store`);
    writeManifest(other, `${directory}/store`, { ...manifest, applied: { ...manifest.applied, term: 9 } });
    const { index } = manifest.applied;
    const [finding] = examine(other).findings;
    expect(finding).toMatchObject({
      file: "data/log",
      found: `entry ${index} of term 2`,
      wanted: `entry ${index} of term 9, which "data/store/MANIFEST" says was applied`,
    });
  });

  test("an identity of another node, or of another log, is found", () => {
    const identity = readIdentity(stopped, directory)!;
    const foreign = stopped.copy();
    const nodeId = "00000000000000ff" as NodeId;
    writeIdentity(foreign, directory, {
      ...identity,
      nodeId,
      members: membersOf([{ ...identity.members.list[0]!, nodeId }], []),
    });
    const { findings } = examine(foreign);
    expect(findings.length).toBe(pathsOf(foreign, "log", ".log").length);
    for (const { code, advice } of findings) {
      expect(code).toBe("IDENTITY");
      expect(advice).toStartWith("use the directory as a whole");
    }
    const moved = stopped.copy();
    const members = membersOf([{ ...identity.members.list[0]!, address: "other:1" }], []);
    writeIdentity(moved, directory, { ...identity, members });
    expect(briefly(moved)).toEqual(["data/log: another first entry"]);
    const misplaced = stopped.copy();
    writeIdentity(misplaced, directory, { ...identity, place: 1 });
    expect(briefly(misplaced)).toEqual([]);
    const others = membersOf([{ ...identity.members.list[0]!, nodeId: "00000000000000fe" }], []);
    writeIdentity(misplaced, directory, { ...identity, members: others });
    expect(briefly(misplaced)).toContain("data/identity: members without this node");
    const alone = stopped.copy();
    writeIdentity(alone, directory, { ...identity, state: "alone" });
    expect(briefly(alone)).toContain("data/log: a log, although the identity names no cluster");
  });
});

describe("a directory that cannot be examined", () => {
  const failureOf = (env: CheckEnv, at: string): KvraftError => {
    try {
      examineDataDirectory(env, at).next();
    } catch (error) {
      if (error instanceof KvraftError) return error;
      throw error;
    }
    throw new Error("it was examined");
  };

  test("does not exist, is not a data directory, or is in use", () => {
    const disk = stopped.copy();
    const env = { disk, tables: new MemoryTables(disk) };
    expect(failureOf(env, "other")).toMatchObject({ code: "NOT_FOUND" });
    expect(failureOf(env, "other").message).toStartWith(
      'Cannot check "other": there is no such directory; name ',
    );
    disk.open(`${directory}/LOCK`, "create").close();
    disk.lock = () => undefined;
    expect(failureOf(env, directory).code).toBe("LOCKED");
    expect(failureOf(env, directory).message).toBe(
      `Cannot check "data": another process uses it; stop the server that has it as its dataDir, and try again. ${mayLackLocks}`,
    );
  });

  test("has no file to lock, and gets a server during the check", () => {
    const disk = stopped.copy();
    const steps = examineDataDirectory({ disk, tables: new MemoryTables(disk) }, directory);
    steps.next();
    disk.open(`${directory}/LOCK`, "create").close();
    expect(() => [...steps]).toThrow("another process uses it");
  });

  test("is locked until the check ends", () => {
    const disk = stopped.copy();
    disk.open(`${directory}/LOCK`, "create").close();
    let held = 0;
    disk.lock = () => {
      held++;
      return { release: () => void held-- };
    };
    const env = { disk, tables: new MemoryTables(disk) };
    const steps = examineDataDirectory(env, directory);
    expect(held).toBe(0);
    while (!steps.next().done) expect(held).toBe(1);
    expect(held).toBe(0);
    const abandoned = examineDataDirectory(env, directory);
    abandoned.next();
    abandoned.return(examine(stopped));
    expect(held).toBe(0);
  });
});

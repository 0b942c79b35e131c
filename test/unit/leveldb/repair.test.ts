import { afterAll, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import type { Disk } from "../../../src/env/disk/disk.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import type { Tables } from "../../../src/env/tables/tables.ts";
import { checkStore } from "../../../src/leveldb/check/check-store.ts";
import { readManifest } from "../../../src/leveldb/manifest.ts";
import type { StoreOptions } from "../../../src/leveldb/options.ts";
import { repairStore } from "../../../src/leveldb/repair/repair-store.ts";
import type { StoreEnv } from "../../../src/leveldb/run/run-directory.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { contentOf } from "./directory-content.ts";
import { at, directory, failureOf, TextStore } from "./text-store.ts";

const root = mkdtempSync(`${tmpdir()}/kvraft-repair-`);
afterAll(() => rmSync(root, { recursive: true, force: true }));

function envOf(disk: Disk, tables: Tables = new MemoryTables(disk)): StoreEnv {
  return { disk, tables, workers: new MemoryWorkers({ disk, tables }) };
}

function pairsOf(env: StoreEnv, path = directory): string[] {
  const store = Store.open(env, path, { acceptsRepaired: true, paranoidChecks: true });
  const pairs: string[] = [];
  const iterator = store.newIterator();
  for (iterator.seekToFirst(); iterator.valid(); iterator.next()) pairs.push(at(iterator));
  store.close();
  return pairs;
}

const real = envOf(new BunDisk(), new SqliteTables());

/** Makes a store on the real disk with 2,000 rows in 000001.run. Returns its directory. */
function realStore(options: StoreOptions = {}, seed = 0): string {
  const path = mkdtempSync(`${root}/`);
  const store = Store.open(real, path, { createIfMissing: true, autoFlush: true, ...options });
  for (let key = 1000; key < 3000; key++)
    store.put(toUtf8(`${key}`), toUtf8(`${Bun.hash(`${key}`, seed)}`.padEnd(60)));
  store.close();
  return path;
}

const page = 4096;
const damages: [string, (file: Buffer) => Buffer, number, number][] = [
  ["a page of zeros", (file) => file.fill(0, 4 * page, 5 * page), 1, 400],
  ["no header and no tree", (file) => file.fill(0, 0, 2 * page), 0, 0],
  ["a missing end", (file) => file.subarray(0, 0.7 * file.length), 1, 1100],
  ["no bytes", (file) => file.subarray(0, 0), 2000, 2000],
];
for (const compression of ["none", "zstd"] as const)
  test.each(damages)(
    `compression ${compression}, a file with %s: the report names exactly the lost rows`,
    (_, damage, least, most) => {
      const path = realStore({ compression });
      const before = pairsOf(real, path);
      const damaged = damage(readFileSync(`${path}/000001.run`));
      writeFileSync(`${path}/000001.run`, damaged);
      const report = repairStore(real, path);
      const after = new Set(pairsOf(real, path));
      const { rowsRead, rowsLost, lostKeys } = report.damagedFiles[0]!;
      expect([rowsRead, rowsLost]).toEqual([after.size, 2000 - after.size]);
      expect(rowsLost).toBeWithin(least, most + 1);
      const lost = before.filter((pair) => !after.has(pair)).map((pair) => Number.parseInt(pair, 10));
      expect(
        lostKeys.flatMap(({ first, last }) => [Number(fromUtf8(first!)), Number(fromUtf8(last!))]),
      ).toEqual(lost.length === 0 ? [] : [Math.max(1000, lost[0]! - 1), Math.min(2999, lost.at(-1)! + 1)]);
      expect(report.keptFiles).toEqual(["MANIFEST.lost-3", "000001.run.lost-3"]);
      expect(readFileSync(`${path}/000001.run.lost-3`).equals(damaged)).toBe(true);
      expect(readFileSync(`${path}/REPAIR-3.txt`, "utf8")).toBe(report.text);
    },
  );

test("rows of another store's file with the same name are not taken", () => {
  const path = realStore();
  cpSync(`${realStore({}, 1)}/000001.run`, `${path}/000001.run`);
  expect(repairStore(real, path).damagedFiles).toMatchObject([{ rowsRead: 0, rowsLost: 2000 }]);
});

/** Returns a closed store with two runs. The newer one overwrites "a" and deletes "b". */
function twoRuns(): TextStore {
  const db = new TextStore({ blockBytes: 1024 });
  for (const key of "abcd") db.put(key, key.repeat(600));
  db.flushOnly();
  db.put("a", "new");
  db.delete("b");
  db.flushOnly();
  db.store.close();
  return db;
}

/** Returns the disk of `twoRuns`, on which the row of "c" is corrupt. */
function damagedDisk(hasManifest: boolean): MemoryDisk {
  const { disk } = twoRuns();
  disk.damage(`${directory}/000001.run`, disk.read(`${directory}/000001.run`)!.fill(0, 1500, 1501));
  if (!hasManifest) disk.remove(`${directory}/MANIFEST`);
  return disk.afterShutdown();
}
const survivors = ["a=new", `d=${"d".repeat(600)}`];

test("a repair leaves a store alone that is sound, open, missing, or of a newer format", () => {
  const db = twoRuns();
  const store = db.open();
  const { steps } = db.disk;
  expect(failureOf(() => repairStore(db, directory)).code).toBe("LOCKED");
  store.close();
  expect(repairStore(db, directory).isChanged).toBe(false);
  expect(failureOf(() => repairStore(db, "elsewhere")).code).toBe("NOT_FOUND");
  const newer = Buffer.from(db.disk.read(`${directory}/MANIFEST`)!).fill(99, 8, 9);
  newer.writeUInt32LE(crc32(newer.subarray(18), crc32(newer.subarray(0, 14), 0x6d616e66)), 14);
  db.disk.damage(`${directory}/MANIFEST`, newer);
  expect(failureOf(() => repairStore(db, directory)).code).toBe("FORMAT");
  expect(db.disk.steps).toBe(steps);
});

test("a repaired store is refused with the options of a server, also after later writes and merges", () => {
  const env = envOf(damagedDisk(true));
  repairStore(env, directory);
  const store = Store.open(env, directory, { acceptsRepaired: true, autoFlush: true });
  store.put(toUtf8("e"), toUtf8("5"));
  store.compactRange();
  store.close();
  expect(failureOf(() => Store.open(env, directory)).message).toContain("the store was repaired");
  const check = checkStore(env, directory);
  let step = check.next();
  while (step.done !== true) step = check.next();
  expect(step.value.findings).toMatchObject([{ found: "a store that was repaired" }]);
});

test("a second repair keeps the files of the first, and destroy removes all of them", () => {
  const env = envOf(damagedDisk(true));
  const first = repairStore(env, directory);
  env.disk.remove(`${directory}/MANIFEST`);
  const second = repairStore(env, directory);
  expect(second).toMatchObject({ isManifestLost: true, damagedFiles: [] });
  // The file with the older rows now has the higher number.
  expect(pairsOf(env)).toEqual(survivors);
  expect(readManifest(env.disk, directory).sequence).toBe(6);
  expect(env.disk.list(directory).filter((name) => name.includes(".lost-"))).toEqual(
    [...first.keptFiles, ...second.keptFiles].sort(),
  );
  Store.destroy(env, directory);
  expect(env.disk.list(directory)).toEqual([]);
});

test("a repair in the middle of a merge does not bring back the rows that the merge has dropped", () => {
  const db = new TextStore({ blockBytes: 1024 });
  for (const key of "abcde") db.put(key, key.repeat(600));
  db.flushOnly();
  db.delete("a");
  db.flushOnly();
  db.store.close();
  const store = db.open({ tableBytesMax: 1 });
  store.beginCompactRange();
  while (readManifest(db.disk, directory).merges.length === 0) db.workers.step();
  store.close();
  db.disk.damage(`${directory}/000001.run`, db.disk.read(`${directory}/000001.run`)!.fill(0, 2800, 2801));
  repairStore(db, directory);
  expect(pairsOf(db).map((pair) => pair[0])).toEqual([..."bcd"]);
});

/** Repairs the disk. Returns the different disks that a power cut at any step may leave. */
function crashesOfRepair(disk: MemoryDisk, subsetsMax: number): MemoryDisk[] {
  const images = new Map<string, MemoryDisk>();
  disk.beforeStep = () => {
    for (const image of disk.images(subsetsMax)) images.set(image.fingerprint(), image);
  };
  repairStore(envOf(disk), directory);
  disk.beforeStep = undefined;
  return [...images.values()];
}

test.each([true, false])(
  "after power cuts at any step, the next repair has the same result (MANIFEST: %p)",
  (hasManifest) => {
    const disk = damagedDisk(hasManifest);
    const images = crashesOfRepair(disk, 40);
    const wanted = contentOf(disk, directory);
    for (const image of disk.images()) expect(pairsOf(envOf(image))).toEqual(survivors);
    const isUnfinished = (image: MemoryDisk) =>
      image.list(directory).some((name) => name.startsWith("REPAIRING"));
    const again = crashesOfRepair(images.findLast(isUnfinished)!.fork(), 40);
    expect(images.length).toBeGreaterThan(30);
    for (const image of [...images, ...again]) {
      const env = envOf(image);
      if (isUnfinished(image))
        expect(
          failureOf(() => Store.open(env, directory, { acceptsRepaired: true, createIfMissing: true })).code,
        ).toBe("CORRUPTION");
      repairStore(env, directory);
      expect(contentOf(image, directory)).toEqual(wanted);
    }
  },
);

test("a repair that fills the disk leaves the directory as it was", () => {
  const disk = damagedDisk(true);
  const before = contentOf(disk, directory);
  for (const name of [".run", "REPAIR-"]) {
    disk.beforeStep = (action, path) => {
      if (action === "write" && path.includes(name)) throw new KvraftError("NO_SPACE", "the disk is full");
    };
    expect(failureOf(() => repairStore(envOf(disk), directory)).code).toBe("NO_SPACE");
    expect(contentOf(disk, directory)).toEqual(before);
  }
});

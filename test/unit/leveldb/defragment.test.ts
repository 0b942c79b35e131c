import { expect, test } from "bun:test";
import { findCleanFiles } from "../../../src/leveldb/compaction/clean-files.ts";
import { filesOf, readManifest } from "../../../src/leveldb/manifest.ts";
import { Table } from "../../../src/leveldb/run/table.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { directory, TextStore } from "./text-store.ts";

const versioned = { start: toUtf8("0") };

/** One run with the even keys from 1000 to 1998, in about ten files. `early` writes before its flush. */
function filled(early = (_db) => {}) {
  const db = new TextStore({ versioned, tableBytesMax: 6000 });
  db.store.keepHeads();
  db.store.splitFiles();
  for (let key = 1000; key < 2000; key += 2) db.put(`${key}`, `first ${key}`.padEnd(100));
  early(db);
  db.flush();
  return db;
}

const numbersOf = (db) => filesOf(readManifest(db.disk, directory)).map(({ number }) => number);
const hasOnDisk = (db, text) =>
  db.runFiles.some((name) => fromUtf8(db.disk.read(`${directory}/${name}`)).includes(text));

/** Returns how many of the earlier files are gone. */
function defragment(db, floor = db.store.sequence) {
  const [before, content] = [numbersOf(db), db.all()];
  db.store.raiseHistoryFloor(floor);
  db.flushOnly();
  db.store.beginDefragment();
  while (db.store.isCompacting) db.store.pause(1);
  db.workers.settle();
  expect(db.all()).toBe(content);
  return before.filter((number) => !numbersOf(db).includes(number)).length;
}

test("a defragmentation rewrites only the files with garbage, and leaves no byte of it", () => {
  const db = filled((early) => early.put("1100", "second"));
  expect(numbersOf(db).length).toBeGreaterThan(8);
  db.put("1500", "second");
  db.delete("1900");
  db.put("1301", "new");
  db.put("1701", "brief");
  db.delete("1701");
  expect(defragment(db)).toBe(3);
  for (const text of ["first 1100", "first 1500", "first 1900", "1701"])
    expect(hasOnDisk(db, text), text).toBe(false);
  expect(hasOnDisk(db, "first 1300")).toBe(true);
});

test("a file with tombstones is not clean, although it has no overwritten version", () => {
  const db = filled();
  for (let key = 10_000; key < 14_000; key++) db.delete(`${key}`);
  db.flushOnly();
  const open = (file) => new Table(db.tables, directory, file, undefined);
  const cleanIn = (run) => {
    const search = findCleanFiles([run], db.store.sequence, open);
    for (let step = search.next(); ; step = search.next()) if (step.done) return step.value.size;
  };
  const [tombstones, values] = readManifest(db.disk, directory).runs;
  expect(tombstones.parts.flatMap(({ file }) => file.aging)).toEqual([]);
  expect(cleanIn(values)).toBe(values.parts.length);
  // Only every 256th key is sampled, so a small file may have none.
  expect(cleanIn(tombstones)).toBeLessThan(tombstones.parts.length / 2);
});

test("the clean files are spared again and again, and the runs do not pile up", () => {
  const db = filled();
  const spared = numbersOf(db).slice(1, -1);
  for (let round = 0; round < 5; round++) {
    for (const key of ["1000", "1998"]) db.put(key, `round ${round}`);
    defragment(db);
    expect(numbersOf(db)).toEqual(expect.arrayContaining(spared));
    expect(db.store.getProperty("kvraft.runs")).toBe("2");
  }
});

test("versions above the floor stay, and go with a later defragmentation", () => {
  const db = filled();
  const { sequence } = db.store;
  db.put("1500", "second");
  defragment(db, sequence);
  expect(fromUtf8(db.store.get(toUtf8("1500"), { sequence }))).toStartWith("first 1500");
  expect(defragment(db)).toBe(1);
  expect(hasOnDisk(db, "first 1500")).toBe(false);
  expect(defragment(db)).toBe(0);
});

test("a power cut at any step of a defragmentation leaves the same content", () => {
  const db = filled();
  for (const key of ["1000", "1998"]) db.delete(key);
  db.flush();
  const [content, images] = [db.all(), new Map()];
  db.disk.beforeStep = () => {
    for (const image of db.disk.images(4)) images.set(image.fingerprint(), image);
  };
  defragment(db);
  expect(images.size).toBeGreaterThan(20);
  for (const disk of images.values()) {
    const tables = new MemoryTables(disk);
    const workers = new MemoryWorkers({ disk, tables });
    const store = Store.open({ disk, tables, workers }, directory, { versioned, paranoidChecks: true });
    store.beginDefragment();
    workers.settle();
    expect(db.all(store.newIterator())).toBe(content);
  }
});

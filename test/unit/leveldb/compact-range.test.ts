import { expect, test } from "bun:test";
import { filesOf, readManifest } from "../../../src/leveldb/manifest.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import type { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { directory, TextStore } from "./text-store.ts";

const [begin, end] = [toUtf8("140"), toUtf8("160")];

/** The older run has the keys 100 to 199 in ten files. The newer run deletes the even keys. */
function halfDeleted(): TextStore {
  const db = new TextStore({ tableBytesMax: 1200 });
  for (let key = 100; key < 200; key++) db.put(`${key}`, "v".repeat(100));
  db.flushOnly();
  for (let key = 100; key < 200; key += 2) db.delete(`${key}`);
  db.flush();
  return db;
}

test("compactRange drops all garbage of its range, and leaves the files outside of it alone", () => {
  const db = halfDeleted();
  const files = () => filesOf(readManifest(db.disk, directory));
  const outside = files().filter(
    ({ smallest, largest }) => fromUtf8(largest) < "140" || fromUtf8(smallest) > "160",
  );
  const content = db.all();
  db.store.compactRange(begin, end);
  db.workers.settle();
  expect(db.all()).toBe(content);
  expect(outside).toHaveLength(7);
  expect(files()).toEqual(expect.arrayContaining(outside));
  // Eleven values and their deletions are gone.
  expect(files().reduce((sum, { rows }) => sum + rows, 0)).toBe(150 - 22);
  expect(db.store.getProperty("kvraft.runs")).toBe("2");
  expect(db.runFiles).toHaveLength(files().length);
});

test("a power cut at any step of compactRange leaves the same content", () => {
  const db = halfDeleted();
  const content = db.all();
  const images = new Map<string, MemoryDisk>();
  db.disk.beforeStep = () => {
    for (const image of db.disk.images(4)) images.set(image.fingerprint(), image);
  };
  db.store.compactRange(begin, end);
  expect(images.size).toBeGreaterThan(50);
  for (const disk of images.values()) {
    const tables = new MemoryTables(disk);
    const store = Store.open({ disk, tables, workers: new MemoryWorkers({ disk, tables }) }, directory, {
      paranoidChecks: true,
    });
    store.compactRange(toUtf8("150"), toUtf8("170"));
    expect(db.all(store.newIterator())).toBe(content);
  }
});

test("a compaction ends although each flush adds a file that crosses its range", () => {
  const db = halfDeleted();
  db.store.beginCompactRange(begin, end);
  for (let round = 0; db.store.isCompacting; round++) {
    expect(round).toBeLessThan(20);
    db.workers.step();
    for (const key of ["100", "150", "199"]) db.put(key, `${round}`);
    db.flushOnly();
    expect(db.get("150")).toBe(`${round}`);
  }
});

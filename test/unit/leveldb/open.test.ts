/**
 * Facts that LevelDB's own tests (db_test and others) check, as far as they apply: open, close, destroy, and corrupt
 * directories.
 */
import { describe, expect, test } from "bun:test";
import { Store } from "../../../src/leveldb/store.ts";
import { WriteBatch } from "../../../src/leveldb/write-batch.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { directory, failureOf, TextStore } from "./text-store.ts";

describe("open, close and destroy", () => {
  test("the options decide whether a store may or must exist", () => {
    const disk = new MemoryDisk();
    disk.createFolder("data");
    const files = { disk, tables: new MemoryTables(disk) };
    const env = { ...files, workers: new MemoryWorkers(files) };
    const missing = failureOf(() => Store.open(env, directory));
    expect(missing.code).toBe("NOT_FOUND");
    expect(missing.message).toBe(
      `Cannot open "${directory}": the database does not exist (createIfMissing is false)`,
    );
    expect(disk.exists(directory)).toBe(false);
    Store.open(env, directory, { createIfMissing: true, errorIfExists: true }).close();
    Store.open(env, directory).close();
    Store.open(env, directory, { createIfMissing: true }).close();
    const exists = failureOf(() =>
      Store.open(env, directory, { createIfMissing: true, errorIfExists: true }),
    );
    expect(exists.code).toBe("EXISTS");
    expect(exists.message).toBe(`Cannot open "${directory}": the database exists (errorIfExists is true)`);
  });

  test("a store can be open only once, and a failed open releases the lock", () => {
    const db = new TextStore();
    expect(failureOf(() => db.open()).code).toBe("LOCKED");
    db.put("a", "1");
    db.flush();
    db.store.close();
    const run = db.disk.read(`${directory}/000001.run`)!;
    db.disk.damage(`${directory}/000001.run`, run.slice(1));
    expect(failureOf(() => db.open()).code).toBe("CORRUPTION");
    db.disk.damage(`${directory}/000001.run`, run);
    db.store = db.open();
    expect(db.get("a")).toBe("1");
  });

  test("a closed store and its iterators refuse every call", () => {
    const db = new TextStore();
    const iterator = db.store.newIterator();
    db.store.getSnapshot();
    db.store.close();
    db.store.close();
    iterator.close();
    const uses = [
      () => db.get("a"),
      () => db.put("a", "1"),
      () => db.delete("a"),
      () => db.store.write(new WriteBatch()),
      () => db.store.getRecord(toUtf8("a")),
      () => db.store.newIterator(),
      () => db.store.getSnapshot(),
      () => db.flushOnly(),
      () => db.seal(),
      () => db.store.flushSealed(),
      () => db.store.compactRange(),
      () => db.store.tolerateGarbage("low"),
      () => db.store.getProperty("leveldb.stats"),
      () => db.store.approximateSizes([]),
      () => iterator.seekToFirst(),
    ];
    for (const use of uses) expect(failureOf(use).code).toBe("CLOSED");
    expect(db.tables.openCount).toBe(0);
  });

  test("a power cut during destroy never leaves runs without a MANIFEST", () => {
    const db = new TextStore();
    db.put("a", "1");
    db.flush();
    db.store.close();
    const moments: MemoryDisk[] = [];
    db.disk.beforeStep = () => void moments.push(db.disk.fork());
    Store.destroy(db, directory);
    const listings = moments.flatMap((disk) => [...disk.images()]).map((image) => image.list(directory));
    const withRuns = listings.filter((names) => names.some((name) => name.endsWith(".run")));
    expect(withRuns.length).toBeGreaterThan(0);
    for (const names of withRuns) expect(names).toContain("MANIFEST");
  });

  test("destroy removes only the files of the store, and refuses a store that is open", () => {
    const db = new TextStore();
    db.put("a", "1");
    db.flush();
    expect(failureOf(() => Store.destroy(db, directory)).code).toBe("LOCKED");
    db.store.close();
    db.disk.open(`${directory}/notes.txt`, "create");
    Store.destroy(db, directory);
    expect(db.disk.list(directory)).toEqual(["notes.txt"]);
    expect(failureOf(() => db.open()).code).toBe("NOT_FOUND");
    Store.destroy(db, directory);
    Store.destroy(db, "data/never there");
    expect(db.disk.exists("data/never there")).toBe(false);
  });
});

describe("a corrupt directory", () => {
  test("a missing run is CORRUPTION, and nothing is removed", () => {
    const db = new TextStore();
    db.put("a", "1");
    db.flushOnly();
    db.put("a", "2");
    db.flushOnly();
    db.store.close();
    expect(db.runFiles).toEqual(["000001.run", "000003.run"]);
    db.disk.remove(`${directory}/000001.run`);
    const failure = failureOf(() => db.open());
    expect(failure.code).toBe("CORRUPTION");
    expect(failure.message).toContain(`Cannot open run "${directory}/000001.run": it is missing`);
    expect(db.runFiles).toEqual(["000003.run"]);
  });

  test("runs without a MANIFEST are CORRUPTION, and not an empty store", () => {
    const db = new TextStore();
    db.put("a", "1");
    db.flush();
    db.store.close();
    db.disk.remove(`${directory}/MANIFEST`);
    for (const options of [{}, { createIfMissing: true }]) {
      const failure = failureOf(() => db.open(options));
      expect(failure.code).toBe("CORRUPTION");
      expect(failure.message).toContain(
        `Cannot open "${directory}": it holds runs ("000001.run") but no MANIFEST`,
      );
    }
    expect(db.runFiles).toEqual(["000001.run"]);
  });

  test("a run that is shorter or longer than MANIFEST says is CORRUPTION at open", () => {
    const db = new TextStore();
    db.put("a", "1");
    db.flush();
    db.store.close();
    const path = `${directory}/000001.run`;
    const whole = db.disk.read(path)!;
    for (const bytes of [whole.slice(0, -1), new Uint8Array([...whole, 0]), new Uint8Array(0)]) {
      db.disk.damage(path, bytes);
      const failure = failureOf(() => db.open());
      expect(failure.code).toBe("CORRUPTION");
      expect(failure.message).toContain(`Cannot open run "${path}": the file is corrupt`);
    }
  });

  test("a close leaves no file for the next open to remove, however far a merge has come", () => {
    for (let slices = 0; slices < 12; slices++) {
      const db = new TextStore();
      for (let run = 0; run < 8; run++) {
        db.put(`key${run}`, "1");
        db.flushOnly();
      }
      // The worker goes on while the store closes, and nobody reads its reports.
      db.workers.workUnheard(slices);
      db.reopen();
      expect(
        db.lines.filter((line) => line.includes("crash")),
        `after ${slices} slices`,
      ).toEqual([]);
      expect(db.all().split(" ")).toHaveLength(8);
    }
  });

  test("open removes files that MANIFEST does not name, and reports each run that it removes", () => {
    const db = new TextStore();
    db.put("a", "1");
    db.flush();
    db.store.close();
    for (const name of ["000009.run", "MANIFEST.new", "notes.txt"])
      db.disk.open(`${directory}/${name}`, "create");
    db.store = db.open();
    expect(db.disk.list(directory)).toEqual(["000001.run", "MANIFEST", "notes.txt"]);
    expect(db.lines).toEqual([
      `Removed "${directory}/000009.run": a crash has left it unfinished or unneeded`,
    ]);
    expect(db.get("a")).toBe("1");
  });
});

/** A failed disk is reported once. The worker does nothing more, and the old content can still be read. */
import { describe, expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import { directory, failureOf, TextStore } from "./text-store.ts";
import { keyOf, type TwinStore, unmergedStore } from "./twin-store.ts";

const full = new KvraftError("NO_SPACE", "Cannot write: the disk is full");

/** Makes the disk fail once, at the given step from now on. Returns the name of the step after the failure. */
function failAt(db: TextStore, step: number): () => string | undefined {
  let [steps, failed] = [0, undefined as string | undefined];
  db.disk.beforeStep = (action, path) => {
    if (++steps !== step) return;
    failed = `${action} ${path}`;
    throw full;
  };
  return () => failed;
}

/** Every call that makes writes durable throws the error. */
function expectBroken(twin: TwinStore, where: string): void {
  const { db } = twin;
  const expected = [full.code, full.message];
  for (const use of [
    () => db.seal(),
    () => db.store.flushSealed(),
    () => db.flushOnly(),
    () => db.store.compactRange(),
  ]) {
    const failure = failureOf(use);
    expect([failure.code, failure.message], where).toEqual(expected);
  }
  db.workers.settle();
  expect(
    db.failures.map(({ code, message }) => [code, message]),
    where,
  ).toEqual([expected]);
  expect(db.store.failure, where).toBe(db.failures[0]!);
}

describe("a failed disk operation", () => {
  test("in a flush or a merge leaves the store readable, and the next open finds whole flushes", () => {
    const stories = new Set<string>();
    for (let step = 1; ; step++) {
      const twin = unmergedStore(5, 300);
      const { db } = twin;
      const stored = twin.all();
      const failed = failAt(db, step);
      twin.put(keyOf(7), "in memory");
      twin.delete(keyOf(8));
      db.seal();
      const flushed = twin.all();
      db.workers.settle();
      db.disk.beforeStep = undefined;
      const what = failed();
      if (what === undefined) break;
      const where = `step ${step}: ${what}`;
      twin.check(where);
      if (what.startsWith("remove")) {
        // No reader needs the file, so this is not a failure. The next open tries again.
        expect(db.failures, where).toEqual([]);
        expect(db.lines, where).toContain(full.message);
      } else {
        twin.put("later", "also in memory");
        expectBroken(twin, where);
        twin.check(where);
      }
      stories.add(what.replace(/\d+/, "N"));
      const applied = db.store.applied.index;
      db.reopen();
      const now = db.store.applied.index;
      expect([applied, 6], where).toContain(now);
      expect(db.all(), where).toBe(now === 6 ? flushed : stored);
      db.store.compactRange();
      expect(db.all(), where).toBe(now === 6 ? flushed : stored);
      expect(db.failures.length).toBe(what.startsWith("remove") ? 0 : 1);
    }
    expect([...stories].sort()).toEqual([
      `create ${directory}/MANIFEST.new`,
      `create ${directory}/N.run`,
      `remove ${directory}/N.run`,
      `rename ${directory}/MANIFEST.new`,
      `sync ${directory}/MANIFEST.new`,
      `sync ${directory}/N.run`,
      `sync the directory ${directory}`,
      `write ${directory}/MANIFEST.new`,
      `write ${directory}/N.run`,
    ]);
  });

  test("leaves no file open and no unfinished file, and keeps every file that a MANIFEST may name", () => {
    for (let step = 1; ; step++) {
      const { db } = unmergedStore(5, 300);
      const failed = failAt(db, step);
      db.store.tolerateGarbage("low");
      db.workers.settle();
      db.disk.beforeStep = undefined;
      const what = failed();
      if (what === undefined || what.startsWith("remove")) break;
      expect(db.failures.length).toBe(1);
      db.store.close();
      expect(db.tables.openCount).toBe(0);
      expect(db.runFiles.length, what).toBeGreaterThanOrEqual(5);
      if (what.endsWith(".run")) expect(db.runFiles.length, what).toBe(5);
    }
  });
});

test("a new run that cannot be opened is a failure as well, and the writes in memory can still be read", () => {
  const db = new TextStore();
  db.put("a", "1");
  const open = db.tables.open.bind(db.tables);
  db.tables.open = () => {
    throw full;
  };
  db.seal();
  db.workers.settle();
  db.tables.open = open;
  expect([db.failures.length, db.store.isSealed]).toEqual([1, true]);
  expect(db.get("a")).toBe("1");
  expect(failureOf(() => db.seal()).message).toBe(full.message);
  db.reopen();
  expect(db.all()).toBe("a=1");
});

test("with autoFlush a write throws after a failure instead of waiting for ever, and close works", () => {
  const db = new TextStore({ autoFlush: true, memtableBytesMax: 5000 });
  db.put("a", "1");
  db.disk.beforeStep = () => {
    throw full;
  };
  const failure = failureOf(() => {
    for (let place = 0; place < 100; place++) db.put(keyOf(place), "x".repeat(1000));
  });
  expect([failure.code, failure.message]).toEqual([full.code, full.message]);
  expect(db.store.get(toUtf8("a"))).toEqual(toUtf8("1"));
  db.store.close();
  db.disk.beforeStep = undefined;
  db.store = db.open();
  expect(db.all()).toBe("");
});

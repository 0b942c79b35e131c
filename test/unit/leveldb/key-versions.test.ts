/** The versions of one key. The random walks of the model tests compare them with the model, too. */
import { expect, test } from "bun:test";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { failureOf, TextStore } from "./text-store.ts";

const versioned = { start: toUtf8("k"), end: toUtf8("l") };
const key = toUtf8("k");

function show(db: TextStore, sequence?: number): string[] {
  const versions = db.store.versions(key, sequence === undefined ? undefined : { sequence });
  return Array.from(versions, (one) =>
    one.isDeleted
      ? `${one.sequence} deleted`
      : `${one.sequence} ${fromUtf8(one.value)} ${one.created}+${one.count}`,
  );
}

test("versions are the same in memory, in several runs and after a merge, and end at the history floor", () => {
  const db = new TextStore({ versioned });
  for (const sequence of [1, 2, 3, 5, 6]) {
    if (sequence === 3) db.delete("k");
    else db.put("k", `v${sequence}`, sequence);
    if (sequence > 1) db.flushOnly();
  }
  const all = ["6 v6 5+2", "5 v5 5+1", "3 deleted", "2 v2 1+2", "1 v1 1+1"];
  const check = () => {
    expect(show(db)).toEqual(all);
    expect(show(db, 4)).toEqual(all.slice(2));
    expect(show(db, 3)).toEqual(all.slice(2));
    expect(show(db, 2)).toEqual(all.slice(3));
  };
  check();
  db.store.compactRange();
  check();
  db.reopen();
  check();
  db.store.raiseHistoryFloor(2);
  expect(show(db)).toEqual(all.slice(0, 4));
  db.store.raiseHistoryFloor(3);
  expect(show(db)).toEqual(all.slice(0, 2));
  expect(failureOf(() => show(db, 2)).code).toBe("COMPACTED");
});

test("a key that was deleted before it existed has no versions, and other keys have one", () => {
  const db = new TextStore({ versioned });
  db.delete("k");
  expect(show(db)).toEqual([]);
  db.put("other", "1");
  db.put("other", "2");
  expect([...db.store.versions(toUtf8("other"))].map(({ sequence }) => sequence)).toEqual([3]);
  expect([...db.store.versions(toUtf8("none"))]).toEqual([]);
});

test("a loop that ends early releases files, and closing the database ends all loops", () => {
  const db = new TextStore({ versioned, runsMax: 1 });
  for (let sequence = 1; sequence <= 5; sequence++) {
    db.put("k", String(sequence));
    db.flushOnly();
  }
  for (const { sequence } of db.store.versions(key)) if (sequence === 4) break;
  const open = db.store.versions(key);
  open.next();
  db.store.compactRange();
  db.workers.settle();
  expect(db.runFiles.length).toBeGreaterThan(1);
  expect(open.next().value?.sequence).toBe(4);
  open.close();
  db.workers.settle();
  expect(db.runFiles.length).toBe(1);
  const last = db.store.versions(key);
  last.next();
  db.store.close();
  expect(failureOf(() => last.next()).code).toBe("CLOSED");
  expect(db.tables.openCount).toBe(0);
});

test("a key with many versions is passed by a search, and a merge of it works in slices", () => {
  const db = new TextStore({
    versioned: { start: toUtf8("") },
    tableBytesMax: 10_000,
    memtableBytesMax: 1 << 26,
  });
  const count = 20_000;
  db.put("a", "first", 1);
  db.put("z", "last", 1);
  for (let sequence = 1; sequence <= count; sequence++) db.put("k", "x".repeat(100), sequence);
  db.flush();
  const reads = () => db.tables.blocksRead;
  const iterator = db.store.newIterator({ sequence: count / 2 });
  const before = reads();
  iterator.seekToFirst();
  const modified: number[] = [];
  for (; iterator.valid(); iterator.next()) modified.push(iterator.record().modified);
  for (iterator.seekToLast(); iterator.valid(); iterator.prev()) modified.push(iterator.record().modified);
  expect(modified).toEqual([1, count / 2, 1, 1, count / 2, 1]);
  expect(reads() - before).toBeLessThan(100);
  iterator.close();
  expect(fromUtf8(db.store.get(key, { sequence: 77 })!)).toBe("x".repeat(100));
  expect(db.store.getRecord(key, { sequence: 77 })?.count).toBe(77);
  expect([...db.store.versions(key, { sequence: 99 })].map(({ sequence }) => sequence).length).toBe(99);
  expect(reads() - before).toBeLessThan(200);
});

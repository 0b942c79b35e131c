/** The disk space of a store with history: what the history floor allows, and no merges without an end. */
import { describe, expect, test } from "bun:test";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { TextStore } from "./text-store.ts";

const versioned = { start: toUtf8("k"), end: toUtf8("l") };
const rowBytes = 120;
/** Pages and filters take space, too. */
const fileRatioMax = 1.4;

function fileBytes(db: TextStore): number {
  return Number(db.store.getProperty("kvraft.file-bytes"));
}

function put(db: TextStore, key: string): void {
  db.put(key, "x".repeat(rowBytes - 20));
  while (db.store.pressure === 1) db.workers.step();
  if (db.store.isFull && db.store.canSeal) db.seal();
}

function rest(db: TextStore): void {
  db.flush();
  db.store.tolerateGarbage("low");
  db.workers.settle();
}

describe("a key that is written again and again", () => {
  test("takes no more space than the history floor allows", () => {
    const db = new TextStore({ versioned, memtableBytesMax: 200_000 });
    const kept = 5000;
    let peak = 0;
    for (let count = 0; count < 60_000; count++) {
      put(db, "k-hot");
      if (count % 100 === 0) {
        db.store.raiseHistoryFloor(db.store.sequence - kept);
        db.workers.step();
        peak = Math.max(peak, fileBytes(db));
      }
    }
    expect(peak).toBeLessThan(3 * kept * rowBytes + 1_000_000);
    db.store.raiseHistoryFloor(db.store.sequence - kept);
    rest(db);
    expect(fileBytes(db)).toBeLessThan(fileRatioMax * 1.3 * kept * rowBytes);
    expect([...db.store.versions(toUtf8("k-hot"))].length).toBe(kept + 1);
  });

  test("gives its space back when the floor rises, even if everything is in one run", () => {
    const db = new TextStore({ versioned, memtableBytesMax: 200_000 });
    for (let count = 0; count < 10_000; count++) put(db, "k-hot");
    rest(db);
    db.store.compactRange();
    expect(fileBytes(db)).toBeGreaterThan(9000 * rowBytes);
    db.store.raiseHistoryFloor(9000);
    rest(db);
    expect(fileBytes(db)).toBeLessThan(fileRatioMax * 1.3 * 1000 * rowBytes);
    expect(db.store.getProperty("kvraft.space-ratio")).toBe("1.000");
  });
});

test("versions and deletions that are kept do not look like garbage, so they are not merged again and again", () => {
  const db = new TextStore({ versioned, memtableBytesMax: 200_000 });
  for (let round = 0; round < 6; round++)
    for (let key = 0; key < 8000; key++) {
      const name = `k${String(key).padStart(6, "0")}`;
      if (round % 2 === 1 && key % 2 === 1) db.delete(name);
      else put(db, name);
    }
  rest(db);
  const merges = () => db.lines.filter((line) => /^(Merged|Removed)/.test(line)).length;
  const before = merges();
  for (let count = 0; count < 6; count++) {
    put(db, `k${count}`);
    db.flush();
  }
  expect(merges() - before).toBe(0);
  expect(db.store.get(toUtf8("k000001"), { sequence: 8000 })).toBeDefined();
  const withHistory = fileBytes(db);
  db.store.raiseHistoryFloor(db.store.sequence);
  rest(db);
  expect(fileBytes(db)).toBeLessThan(withHistory / 4);
  expect(merges() - before).toBeLessThanOrEqual(2);
});

test.each(["low", "usual", "high"])(
  "a range deletion frees its space although later writes share its file (tolerance %s)",
  (tolerance) => {
    const db = new TextStore({ versioned });
    const keys = Array.from({ length: 20_000 }, (_, number) => `k${number}`);
    for (const key of keys) put(db, key);
    db.flush();
    db.store.tolerateGarbage(tolerance);
    const [before, deletedAt] = [fileBytes(db), db.store.sequence + 1];
    for (const key of keys) db.delete(key, deletedAt);
    db.store.raiseHistoryFloor(deletedAt);
    for (let count = 0; count < 100; count++) put(db, `k-later${count}`);
    db.flush();
    db.workers.settle();
    expect(fileBytes(db)).toBeLessThan(before / 20);
  },
);

describe("rows that the owner wants to drop", () => {
  const options = { versioned, dropped: { prefix: "e".charCodeAt(0) } };
  const eventKeys = (db: TextStore) => {
    const found = db.all().split(" ");
    return found.filter((pair) => pair.startsWith("e")).map((pair) => pair.slice(1, 3));
  };

  test("go when the floor has passed the sequence number at which they were written, and not before", () => {
    const db = new TextStore(options);
    for (const sequence of [10, 20, 30, 40]) db.put(`e${sequence}`, "event", sequence);
    db.put("f10", "stays", 40);
    db.flush();
    for (const [floor, kept] of [
      [10, ["10", "20", "30", "40"]],
      [11, ["20", "30", "40"]],
      [30, ["30", "40"]],
      [40, ["40"]],
    ] as const) {
      db.store.raiseHistoryFloor(floor);
      db.flushOnly();
      db.store.compactRange();
      expect(eventKeys(db)).toEqual([...kept]);
    }
    expect(db.get("f10")).toBe("stays");
  });

  test("give their space back without being asked, and are left out of copies without history", () => {
    const db = new TextStore({ ...options, memtableBytesMax: 200_000 });
    for (let count = 10_000; count < 20_000; count++) put(db, `e${count}`);
    put(db, "k");
    rest(db);
    const rowsOf = (withHistory: boolean) => {
      const scan = db.store.scanDurable({ withHistory });
      while (scan.read(100_000) !== undefined);
      scan.close();
      return scan.rows;
    };
    expect([rowsOf(true), rowsOf(false)]).toEqual([10_001, 1]);
    db.store.raiseHistoryFloor(9001);
    rest(db);
    expect(fileBytes(db)).toBeLessThan(fileRatioMax * 1.3 * 1000 * rowBytes);
    expect(rowsOf(true)).toBe(1001);
  });
});

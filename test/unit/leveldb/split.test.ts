import { expect, test } from "bun:test";
import { checkStore } from "../../../src/leveldb/check/check-store.ts";
import { HiddenRows } from "../../../src/leveldb/compaction/hidden-rows.ts";
import { repairStore } from "../../../src/leveldb/repair/repair-store.ts";
import { toUtf8 } from "../../../src/lib/bytes.ts";
import { directory, failureOf, TextStore } from "./text-store.ts";

const versioned = { start: toUtf8("k"), end: toUtf8("l") };

/** One file with all sections and their heads. */
function splitStore() {
  const db = new TextStore({ versioned, cacheBytesMax: 0 });
  db.store.keepHeads();
  db.store.splitFiles();
  for (let at = 0; at < 60; at++) db.put(`k${at % 20}`, `${at}`.padEnd(600));
  for (const key of ["k0", "k5", "k9"]) db.delete(key);
  db.flush();
  return { db, table: db.store.state.runs.runs[0].parts[0].table };
}

function findingsOf(db) {
  const steps = checkStore(db, directory);
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value.findings;
}

function flipBit(db, path, number) {
  const blocks = [...db.tables.salvage(path)].map(({ bytes }) => bytes.slice());
  blocks[number][1] ^= 1;
  const builder = db.tables.begin(path);
  for (const block of blocks) builder.add(block);
  builder.finish();
}

test("the check and the scrub find corruption in each block, and a repair keeps the rows of all others", () => {
  const sound = splitStore();
  const { file, footer, path, rows, heads } = sound.table;
  expect(footer.split.extents.map(({ section }) => section)).toEqual(["newest", "deleted", "older"]);
  expect(heads.older).not.toBe(rows.older);
  const counts = Object.values(rows).flatMap((section) =>
    Array.from({ length: section.blocks }, (_, at) => section.rows(at).count),
  );
  const scrub = (db) => [...db.store.scrubs(db)[0].steps];
  const content = sound.db.all();
  scrub(sound.db);
  sound.db.store.close();
  expect(findingsOf(sound.db)).toEqual([]);
  for (let number = 0; number < file.blocks; number++) {
    const { db } = splitStore();
    flipBit(db, path, number);
    expect(failureOf(() => scrub(db)).code).toBe("CORRUPTION");
    db.store.close();
    expect(findingsOf(db).map(({ block }) => block)).toEqual([number]);
    expect(repairStore(db, directory).damagedFiles).toMatchObject([{ rowsLost: counts[number] ?? 0 }]);
    db.store = db.open({ acceptsRepaired: true });
    if (number >= rows.newest.blocks + rows.deleted.blocks) expect(db.all()).toBe(content);
  }
});

test("a read of the past touches older versions only for a key that has changed since", () => {
  const db = new TextStore({ versioned, cacheBytesMax: 0 });
  db.store.splitFiles();
  for (let at = 0; at < 5000; at++) db.put(`k${at % 100}`, "".padEnd(300));
  db.put("k7", "later");
  db.flush();
  const [present, past] = [5001, 5000].map((sequence) => {
    db.tables.blocksRead = 0;
    expect(db.all(db.store.newIterator({ sequence })).includes("later")).toBe(sequence === 5001);
    return db.tables.blocksRead;
  });
  expect(present).toBeLessThan(12);
  expect(past - present).toBe(1);
});

test("scans have a file of an earlier release rewritten, and then cause no more merges", () => {
  const db = new TextStore({ versioned, memtableBytesMax: 100_000 });
  for (let at = 0; at < 5000; at++) db.put(`k${at % 100}`, "".padEnd(300));
  db.flush();
  const mergesAfterScans = () => {
    for (let scans = 0; scans < 200; scans++) {
      db.put(`k${scans % 100}`, "new");
      db.all();
      if (db.store.isFull) db.flush();
    }
    return db.store.state.work.merges;
  };
  expect(mergesAfterScans()).toBe(0);
  db.store.splitFiles();
  expect([mergesAfterScans(), mergesAfterScans()]).toEqual([1, 1]);
  expect(db.store.state.runs.runs[0].splitMax).toBeGreaterThan(5000);
});

test.each([false, true])("a lazy iterator reads a huge value only to show it (split: %p)", (isSplit) => {
  const db = new TextStore({ versioned, cacheBytesMax: 0 });
  db.store.keepHeads();
  if (isSplit) db.store.splitFiles();
  for (let at = 0; at < 12; at++) {
    if (at === 7) db.delete("k1");
    else db.put(`k${at % 3}`, `${at}`.padEnd(200_000));
    if (at % 4 === 3) db.flush();
  }
  for (let sequence = 1; sequence <= 12; sequence++)
    expect(db.all(db.store.newIterator({ sequence, isLazy: true }))).toBe(
      db.all(db.store.newIterator({ sequence })),
    );
  db.tables.bytesRead = 0;
  const iterator = db.store.newIterator({ isLazy: true });
  iterator.seek(toUtf8("k1"));
  expect(iterator.row()).toMatchObject({ modified: 11, count: 1, valueBytes: 200_000 });
  iterator.next();
  // Among mixed versions, the search looks at the block first.
  expect(db.tables.bytesRead).toBeWithin(200_000, isSplit ? 210_000 : 410_000);
});

test("the steps of a merge read each large value once", () => {
  const db = new TextStore({ versioned, tableBytesMax: 100_000, memtableBytesMax: 1e7, runsMax: 16 });
  for (let run = 0; run < 6; run++) {
    for (let at = 0; at < 5; at++) db.put(`k${at}${run}`, "".padEnd(50_000));
    db.flush();
  }
  db.tables.bytesRead = 0;
  db.store.compactRange();
  expect(db.store.state.runs.runs.map(({ parts }) => parts.length > 10)).toEqual([true]);
  expect(db.tables.bytesRead).toBeWithin(30 * 50_000, 32 * 50_000);
});

test("a lazy iterator passes most later keys without a stop, but none that has an older version", () => {
  const db = new TextStore({ versioned });
  db.store.splitFiles();
  const early = ["k1100", "k1500", "k1501", "k2900"];
  for (const key of early) db.put(key, "old");
  for (let at = 1000; at < 3000; at++) db.put(`k${at}`, "new");
  db.flush();
  const iterator = db.store.newIterator({ sequence: early.length, isLazy: true, showsDeletions: true });
  const stops = [];
  for (iterator.seekToFirst(); iterator.valid(); iterator.next())
    stops.push(iterator.isDeleted() ? undefined : iterator.key());
  expect(stops.filter(Boolean)).toEqual(early.map(toUtf8));
  expect(stops.length).toBeLessThan(40);
});

test("a lazy iterator finds an older version after a file that has none", () => {
  for (let early = 100; early < 300; early += 7) {
    const db = new TextStore({ versioned, tableBytesMax: 5000 });
    db.store.splitFiles();
    db.put(`k${early}`, "old");
    for (let at = 100; at < 300; at++) db.put(`k${at}`, "".padEnd(100));
    db.flush();
    expect(db.store.state.runs.runs[0].parts.length).toBeGreaterThan(2);
    expect(db.all(db.store.newIterator({ sequence: 1, isLazy: true }))).toContain(`k${early}`);
  }
});

test("lists of the past cause no merge for keys that have changed since, and lists of the present do", () => {
  const db = new TextStore({ versioned, memtableBytesMax: 100_000 });
  db.store.splitFiles();
  for (let at = 0; at < 400; at++) {
    db.put(`k${at % 100}`, "".padEnd(300));
    if (at % 100 === 99) db.flush();
  }
  const wantsMergeAfter = (options) => {
    for (let scans = 0; scans < 50; scans++) db.all(db.store.newIterator(options));
    return db.store.isFull;
  };
  expect([wantsMergeAfter({ sequence: 200 }), wantsMergeAfter({})]).toEqual([false, true]);
});

test("a large merge waits until scans have wasted several times its size", () => {
  const wantedAfter = (bytes, hiddenBytes) => {
    const hidden = new HiddenRows([{ bytes, rows: 0, hiddenBytes }], 0);
    hidden.afterScan(0, 0);
    return hidden.wanted !== undefined;
  };
  expect([wantedAfter(2e7, 2e7), wantedAfter(1e9, 4e9), wantedAfter(1e9, 8e9)]).toEqual([true, false, true]);
});

test("huge values fill half of the memtable's limit before a flush is due", () => {
  const bytesAtFull = (valueBytes) => {
    const db = new TextStore({ memtableBytesMin: 1e5, memtableBytesMax: 2e6 });
    let bytes = 0;
    for (; !db.store.isFull; bytes += valueBytes) db.put(`k${bytes}`, "".padEnd(valueBytes));
    return Math.round(bytes / 1e5);
  };
  expect([bytesAtFull(2000), bytesAtFull(20_000)]).toEqual([1, 10]);
});

import { expect, test } from "bun:test";
import { decodeRows, RowChunkWriter } from "../../../src/leveldb/install/row-chunk.ts";
import { HeadsBuilder } from "../../../src/leveldb/run/heads.ts";
import { concatBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { put } from "./rows.ts";
import { TextStore, text } from "./text-store.ts";

// Goal: each step and each buffer of the store is bounded in bytes, and not only in rows.

const [kibibyte, mebibyte] = [2 ** 10, 2 ** 20];
const pieceBytes = 256 * kibibyte;
const versioned = { start: toUtf8("k"), end: toUtf8("l") };
const longKey = (number: number): string => `k${1000 + number}`.padEnd(64 * kibibyte, "n");

function newStore(isSplit = true): TextStore {
  const db = new TextStore({ versioned, memtableBytesMax: 64 * mebibyte });
  if (isSplit) db.store.splitFiles();
  if (isSplit) db.store.keepHeads();
  return db;
}

/** Returns a store in which one key has 64 versions of 256 KiB. */
function withHotKey(isSplit: boolean): TextStore {
  const db = newStore(isSplit);
  for (let sequence = 1; sequence <= 64; sequence++) db.put("k", "v".repeat(pieceBytes), sequence);
  db.flush();
  return db;
}

/** Returns a store with 256 keys of 64 KiB, which are deleted if `areDeleted`. */
function withLongKeys(areDeleted: boolean): TextStore {
  const db = newStore();
  for (let at = 0; at < 256; at++) db.put(longKey(at), "v", 1);
  for (let at = 0; at < 256 && areDeleted; at++) db.delete(longKey(at), 2);
  db.flush();
  return db;
}

/** Runs `step` until it returns false, and returns the bytes that each call has read from the files. */
function bytesOfSteps({ tables }: TextStore, step: () => boolean): number[] {
  const steps: number[] = [];
  for (let goesOn = true; goesOn;) {
    const before = tables.bytesRead;
    goesOn = step();
    steps.push(tables.bytesRead - before);
  }
  return steps;
}

function scanned(db: TextStore, withHistory: boolean): { sequences: number[]; steps: number[] } {
  const scan = db.store.scanDurable({ withHistory });
  const sequences: number[] = [];
  const steps = bytesOfSteps(db, () => {
    const chunk = scan.read(pieceBytes);
    for (const { sequence } of chunk ? decodeRows(chunk, withHistory) : []) sequences.push(sequence);
    // The scan holds no more than one row that it has not returned.
    expect(scan.rows - sequences.length).toBeLessThanOrEqual(1);
    return chunk !== undefined;
  });
  return { sequences, steps };
}

test.each([true, false])("a snapshot reads a hot large key piece by piece (split files: %p)", (isSplit) => {
  const { sequences, steps } = scanned(withHotKey(isSplit), true);
  expect(sequences).toEqual(Array.from({ length: 64 }, (_, at) => 64 - at));
  expect(Math.max(...steps)).toBeLessThan(3 * mebibyte);
});

test("a backup does not read the older versions in a split file", () => {
  const { sequences, steps } = scanned(withHotKey(true), false);
  expect(sequences).toEqual([64]);
  expect(Math.sumPrecise(steps)).toBeLessThan(mebibyte);
});

test("a backup passes large versions and long tombstones in short steps", () => {
  for (const [db, wanted] of [
    [withHotKey(false), [64]],
    [withLongKeys(true), []],
  ] as const) {
    const { sequences, steps } = scanned(db, false);
    expect(sequences).toEqual(wanted);
    expect(Math.max(...steps)).toBeLessThan(8 * mebibyte);
  }
});

test("a short chunk does not keep the large row after it in memory, and that row is not copied again", () => {
  const writer = new RowChunkWriter();
  const add = ({ key, record, sequence }: ReturnType<typeof put>) =>
    writer.add(concatBytes([key, record]), 0, key.length, key.length + record.length, sequence);
  add(put("a", 1, { isComplete: true }));
  add(put("b", 2, { isComplete: true, value: new Uint8Array(8 * mebibyte) }));
  const [short, large] = [writer.take(pieceBytes), writer.take(pieceBytes)];
  expect(short.buffer.byteLength).toBeLessThan(kibibyte);
  expect(large.byteOffset).toBe(short.length);
  expect(large.buffer.byteLength).toBeLessThan(8 * mebibyte + pieceBytes);
  expect([...decodeRows(concatBytes([short, large]))].map(({ sequence }) => sequence)).toEqual([1, 2]);
});

test("the worker defragments a hot large key in short slices", () => {
  const db = withHotKey(true);
  db.put("k", "last", 65);
  db.flushOnly();
  db.store.beginDefragment();
  const steps = bytesOfSteps(db, () => db.workers.step());
  expect(Math.sumPrecise(steps)).toBeGreaterThan(16 * mebibyte);
  expect(Math.max(...steps)).toBeLessThan(8 * mebibyte);
});

test("a snapshot, a merge and a key's history read one large value at a time, however many runs have one", () => {
  const db = newStore();
  for (let sequence = 1; sequence <= 14; sequence++) {
    db.put("k", "v".repeat(mebibyte), sequence);
    if (sequence % 2 === 0) db.flushOnly();
  }
  expect(db.store.state.runs.runs).toHaveLength(7);
  const versions = db.store.versions(toUtf8("k"));
  const history = bytesOfSteps(db, () => versions.next().done !== true);
  const { sequences, steps } = scanned(db, true);
  expect([history.length - 1, sequences.length]).toEqual([14, 14]);
  db.store.beginDefragment();
  const merge = bytesOfSteps(db, () => db.workers.step());
  for (const each of [history, steps, merge]) expect(Math.max(...each)).toBeWithin(mebibyte, 6 * mebibyte);
});

test("a read of the past reads only the large value that it returns", () => {
  const db = newStore();
  for (let sequence = 1; sequence <= 9; sequence++)
    db.put(`k${sequence % 3}`, `${sequence}`.repeat(pieceBytes), sequence);
  db.flush();
  for (let sequence = 1; sequence <= 9; sequence++) {
    const before = db.tables.bytesRead;
    const value = db.store.get(toUtf8("k0"), { sequence });
    expect(text(value?.subarray(0, 1))).toBe(sequence < 3 ? undefined : `${sequence - (sequence % 3)}`);
    expect(db.tables.bytesRead - before).toBeLessThan((value?.length ?? 0) + 16 * kibibyte);
  }
});

test("a count visits long keys in short steps", () => {
  const db = withLongKeys(false);
  let [start, sum] = [versioned.start, 0];
  const steps = bytesOfSteps(db, () => {
    const { count, end } = db.store.countSome({ start, end: versioned.end });
    [start, sum] = [end, sum + count];
    return end !== versioned.end;
  });
  expect(sum).toBe(256);
  expect(Math.max(...steps)).toBeLessThan(8 * mebibyte);
});

test("a count passes many tombstones in short steps, although it searches for their gaps", () => {
  const db = newStore();
  for (let at = 0; at < 20_000; at++) db.put(`k${100_000 + at}`, "v", 1);
  for (let at = 0; at < 20_000; at++) db.delete(`k${100_000 + at}`, 2);
  db.put("kz", "v", 3);
  let [start, sum, steps] = [versioned.start, 0, 0];
  for (; start !== versioned.end; steps++) {
    const { count, end } = db.store.countSome({ start, end: versioned.end });
    [start, sum] = [end, sum + count];
  }
  expect(sum).toBe(1);
  expect(steps).toBeGreaterThan(3);
});

test("an iterator surveys long tombstones in short steps", () => {
  const db = withLongKeys(false);
  for (let at = 0; at < 256; at++) db.delete(longKey(at), 2);
  db.flushOnly();
  const iterator = db.store.newIterator({ showsDeletions: true });
  iterator.seekToFirst();
  const steps = bytesOfSteps(db, () => {
    iterator.next();
    return iterator.valid();
  });
  expect(db.store.gaps).not.toEqual([]);
  expect(Math.max(...steps)).toBeLessThan(8 * mebibyte);
});

test("heads ask for the end of their file, and are given up if one key's versions continue", () => {
  const heads = new HeadsBuilder();
  const { key, record } = put("k".repeat(100), 1, { value: new Uint8Array(600) });
  const row = concatBytes([key, record]);
  const states = new Set<string>();
  for (let sequence = 100_000; sequence > 0; sequence--) {
    heads.add(row, 0, key.length, row.length, sequence, true);
    states.add(heads.isFull ? "full" : heads.isWorthIt ? "kept" : "given up");
  }
  expect([...states]).toEqual(["kept", "full", "given up"]);
});

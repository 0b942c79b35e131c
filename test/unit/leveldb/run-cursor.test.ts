/** A cursor over a run visits each key once, in the newest visible version, for any files and blocks. */

import { expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import { tombstoneRecord, valueOfRecord } from "../../../src/leveldb/record.ts";
import type { Run } from "../../../src/leveldb/run/run.ts";
import { RunCursor } from "../../../src/leveldb/run/run-cursor.ts";
import { RunSource } from "../../../src/leveldb/run/run-source.ts";
import { type Bytes, compareBytes, equalBytes, toHex } from "../../../src/lib/bytes.ts";
import { hashKey } from "../../../src/lib/key-hash.ts";
import { eachSeed } from "../../support/seed.ts";
import { moveCursor } from "./cursor-walk.ts";
import { randomKey } from "./random-keys.ts";
import { randomRows } from "./random-rows.ts";
import { type Row, RunFiles, versionIn } from "./rows.ts";

/** A run whose files may be cut, and the rows that belong to it. */
function randomRun(prng: Prng, files: RunFiles): { run: Run; rows: Row[]; keys: Bytes[] } {
  const { rows, keys } = randomRows(prng, prng.pick([1, 5, 60, 250]));
  const sorted = keys.sort(compareBytes);
  const parts: { rows: Row[]; from: Bytes | undefined }[] = [];
  for (let at = 0; at < sorted.length;) {
    const count = prng.int(1, Math.max(1, sorted.length - at));
    const [first, last] = [sorted[at]!, sorted[at + count - 1]!];
    const own = rows.filter(({ key }) => compareBytes(key, first) >= 0 && compareBytes(key, last) <= 0);
    // The place at which a merge has stopped: at a key of the file, or between two keys.
    let from = prng.chance(1, 3) ? prng.pick(sorted.slice(at, at + count)) : undefined;
    if (from !== undefined && prng.chance(1, 3) && !equalBytes(from, last))
      from = new Uint8Array([...from, 0]);
    parts.push({ rows: own, from });
    at += count;
  }
  const kept = parts.flatMap(({ rows: own, from }) =>
    own.filter(({ key }) => from === undefined || compareBytes(key, from) >= 0),
  );
  return { run: files.run(parts), rows: kept, keys: sorted };
}

/** The newest row of each key. */
function newestRows(rows: readonly Row[]): Row[] {
  return rows.filter(({ key }, at) => at === 0 || !equalBytes(rows[at - 1]!.key, key));
}

test("a cursor shows every key once, in the version for its sequence number, in both directions", () => {
  eachSeed(50, (prng, seed) => {
    const { run, rows, keys } = randomRun(prng, new RunFiles());
    const sequence = prng.pick([Infinity, Infinity, prng.int(0, 40)]);
    const newest = newestRows(rows);
    const cursor = new RunCursor(run, sequence);
    let place = -1;
    for (let step = 0; step < 120; step++) {
      const target = prng.chance(1, 2) ? prng.pick(keys) : randomKey(prng);
      const choice = cursor.isValid ? prng.int(0, 14) : prng.int(0, 4);
      place = moveCursor(cursor, choice, target, place, newest);
      const where = `SEED=${seed} step ${step}, choice ${choice}, ${toHex(target)}`;
      const stop = newest[place];
      expect(cursor.isValid, where).toBe(stop !== undefined);
      if (stop === undefined) continue;
      expect(toHex(cursor.key), where).toBe(toHex(stop.key));
      const expected = rows.find((row) => equalBytes(row.key, stop.key) && row.sequence <= sequence);
      expect(cursor.isBlind, where).toBe(expected === undefined);
      if (expected === undefined) continue;
      expect(cursor.isTombstone(), where).toBe(equalBytes(expected.record, tombstoneRecord));
      if (!cursor.isTombstone())
        expect(equalBytes(cursor.value(), valueOfRecord(expected.record)!), where).toBe(true);
    }
  });
});

test("a walk from either end to the other shows all keys", () => {
  eachSeed(20, (prng) => {
    const { run, rows } = randomRun(prng, new RunFiles());
    const names = newestRows(rows).map(({ key }) => toHex(key));
    const cursor = new RunCursor(run, Infinity);
    const forward: string[] = [];
    for (cursor.seekToFirst(); cursor.isValid; cursor.next()) forward.push(toHex(cursor.key));
    expect(forward).toEqual(names);
    const backward: string[] = [];
    for (cursor.seekToLast(); cursor.isValid; cursor.prev()) backward.push(toHex(cursor.key));
    expect(backward).toEqual(names.toReversed());
  });
});

test("reads of single keys find the rows of a run, and no rows that a merge has moved", () => {
  eachSeed(40, (prng, seed) => {
    const { run, rows, keys } = randomRun(prng, new RunFiles());
    for (const key of [...keys, ...Array.from({ length: 20 }, () => randomKey(prng))]) {
      const sequence = prng.pick([Infinity, prng.int(0, 40)]);
      const expected = rows.find((row) => equalBytes(row.key, key) && row.sequence <= sequence);
      const found = versionIn(run.tableOf(key, hashKey(key)), key, sequence);
      expect(found?.sequence, `SEED=${seed} ${toHex(key)}`).toBe(expected?.sequence);
      expect(found?.record, `SEED=${seed} ${toHex(key)}`).toEqual(expected?.record);
    }
  });
});

test("a merge reads all versions of the same rows, and has one file open at a time", () => {
  eachSeed(40, (prng) => {
    const files = new RunFiles();
    const { run, rows } = randomRun(prng, files);
    const parts = run.parts.map(({ table, from }) => ({ file: table.file, from }));
    const openBefore = files.tables.openCount;
    const source = new RunSource(parts, (file) => files.open(file));
    const found: string[] = [];
    for (; source.isValid; source.advance()) {
      const { bytes, keyStart, keyEnd, recordEnd, sequence } = source;
      const [key, record] = [bytes.subarray(keyStart, keyEnd), bytes.subarray(keyEnd, recordEnd)];
      found.push(`${toHex(key)} ${sequence} ${toHex(record)}`);
      expect(files.tables.openCount).toBe(openBefore + 1);
    }
    expect(found).toEqual(
      rows.map(({ key, sequence, record }) => `${toHex(key)} ${sequence} ${toHex(record)}`),
    );
    expect(files.tables.openCount).toBe(openBefore);
  });
});

/** The file of a run: reads return exactly the rows that the writer has added. */

import { expect, test } from "bun:test";
import { pageBlockBytes } from "../../../src/env/tables/tables.ts";
import { BlocksAhead } from "../../../src/leveldb/run/blocks-ahead.ts";
import { decodeFooter, encodeFooter } from "../../../src/leveldb/run/table-footer.ts";
import { TableWriter } from "../../../src/leveldb/run/table-writer.ts";
import { AssertionError } from "../../../src/lib/assert.ts";
import { concatBytes, equalBytes, fromUtf8, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { hashKey } from "../../../src/lib/key-hash.ts";
import { eachSeed } from "../../support/seed.ts";
import { randomRows } from "./random-rows.ts";
import { addRow, put, putBytes, RunFiles, tombstone, versionIn } from "./rows.ts";

test("every version is found at its sequence number, and no others", () => {
  eachSeed(25, (prng, seed) => {
    const files = new RunFiles();
    const { rows, keys, missing } = randomRows(prng, prng.pick([1, 10, 400]));
    const table = files.open(files.build(rows));
    for (const key of [...keys, ...missing]) {
      const versions = rows.filter((row) => equalBytes(row.key, key));
      if (versions.length > 0) expect(table.mayContain(hashKey(key))).toBe(true);
      for (const sequence of [Infinity, 0, prng.int(0, 60), versions[0]?.sequence ?? 1]) {
        const expected = versions.find((row) => row.sequence <= sequence);
        const found = versionIn(table, key, sequence);
        const where = `SEED=${seed} ${toHex(key)} at ${sequence}`;
        expect(found?.sequence, where).toBe(expected?.sequence);
        expect(found?.record, where).toEqual(expected?.record);
      }
    }
    table.release();
    expect(files.tables.openCount).toBe(0);
  });
});

test("MANIFEST and the footer describe the content of the file", () => {
  eachSeed(10, (prng) => {
    const files = new RunFiles();
    const { rows, keys } = randomRows(prng, 200);
    const file = files.build(rows);
    const { footer } = files.open(file);
    const sequences = rows.map((row) => row.sequence);
    expect(file).toMatchObject({ number: 1, rows: rows.length, blocks: footer.dataBlocks + 3 });
    expect(file.smallest).toEqual(rows[0]!.key);
    expect(file.largest).toEqual(rows.at(-1)!.key);
    expect(footer).toMatchObject({
      rows: rows.length,
      keys: keys.length,
      sequenceMin: Math.min(...sequences),
      sequenceMax: Math.max(...sequences),
      contentBytes: rows.reduce((sum, { key, record }) => sum + key.length + record.length, 0),
      smallest: file.smallest,
      largest: file.largest,
    });
    expect(decodeFooter(encodeFooter(footer))).toEqual(footer);
  });
});

test("the writer produces the example of the footer's grammar", () => {
  const files = new RunFiles();
  files.build([tombstone("k", 7)]);
  const blocks = files.tables.open("store/000001.run");
  expect(toHex(blocks.block(3))).toBe("6b7672616674524e0100010101070703016b016b92dc445e00dd35461e");
  const checksums = [0, 1, 2].map((number) => blocks.block(number).slice(-4));
  const { chain } = decodeFooter(blocks.block(3).slice(0, -4));
  expect(chain).toBe(crc32(concatBytes(checksums), 0x72756e73));
});

test("a footer that is cut or has an unknown kind or format is a DecodeError", () => {
  const files = new RunFiles();
  const bytes = encodeFooter(files.open(files.build([put("a", 1), put("b", 2)])).footer);
  for (let length = 0; length < bytes.length; length++)
    expect(() => decodeFooter(bytes.slice(0, length))).toThrow(DecodeError);
  expect(() => decodeFooter(new Uint8Array([...bytes, 0]))).toThrow(DecodeError);
  expect(() => decodeFooter(bytes.with(0, 0x4b))).toThrow("its footer does not begin with the right bytes");
  expect(() => decodeFooter(bytes.with(8, 3))).toThrow(
    "its footer has format 3, but this kvraft reads 1 and 2",
  );
});

test("a block fills one page, unless a single row is larger, and the next block has the usual size", () => {
  const files = new RunFiles();
  const rows = Array.from({ length: 3000 }, (_, place) =>
    putBytes(toUtf8(`key${1000 + place}`), 2 ** 45 + place, {
      value: new Uint8Array(place === 1500 ? 300_000 : place % 90),
    }),
  );
  const table = files.open(files.build(rows));
  const blocks = files.tables.open("store/000001.run");
  const sizes = Array.from({ length: table.footer.dataBlocks }, (_, number) => blocks.block(number).length);
  expect(sizes.filter((size) => size > pageBlockBytes).length).toBe(1);
  const full = sizes.slice(0, -1).filter((size) => size > pageBlockBytes - 200);
  expect(full.length).toBeGreaterThanOrEqual(sizes.length - 3);
  expect(versionIn(table, rows[1500]!.key, Infinity)?.record).toEqual(rows[1500]!.record);
  expect(versionIn(table, rows[1501]!.key, Infinity)?.record).toEqual(rows[1501]!.record);
});

test("rows that are added out of order are a bug", () => {
  const files = new RunFiles();
  for (const [first, second] of [
    [put("b", 1), put("a", 2)],
    [put("b", 1), put("b", 1)],
    [put("b", 1), put("b", 2)],
    [put("b", 1), put("", 1)],
  ] as const) {
    const writer = new TableWriter(9, files.tables.begin("store/000009.run"));
    addRow(writer, first);
    expect(() => addRow(writer, second)).toThrow(AssertionError);
    writer.abandon();
  }
  const empty = new TableWriter(9, files.tables.begin("store/000009.run"));
  expect(() => empty.finish()).toThrow(AssertionError);
  empty.abandon();
  expect(files.disk.list("store")).toEqual([]);
});

test("reads of single keys fill the cache and scans do not, but both use it", () => {
  const files = new RunFiles();
  const rows = Array.from({ length: 2000 }, (_, place) => put(`key${1000 + place}`, 1));
  const table = files.open(files.build(rows));
  const ahead = new BlocksAhead();
  table.rows.newest.rowsAhead(1, ahead);
  expect(files.cache.bytes).toBe(0);
  versionIn(table, rows[0]!.key, Infinity);
  expect(files.cache.bytes).toBe(pageBlockBytes);
  expect(table.rows.newest.rowsAhead(0, ahead)).toBe(table.rows.newest.rows(0));
});

test("a file closes when its last holder releases it, and reports this once", () => {
  const files = new RunFiles();
  const table = files.open(files.build([put("a", 1)]));
  table.hold();
  table.release();
  expect(fromUtf8(versionIn(table, toUtf8("a"), Infinity)!.record).endsWith("a@1")).toBe(true);
  table.release();
  expect(files.tables.openCount).toBe(0);
  expect(() => table.hold()).toThrow(AssertionError);
  expect(() => table.release()).toThrow(AssertionError);
});

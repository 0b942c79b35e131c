import { expect, test } from "bun:test";
import { RunCursor } from "../../../src/leveldb/run/run-cursor.ts";
import { RunWriter } from "../../../src/leveldb/run/run-writer.ts";
import { placeOfIndex } from "../../../src/leveldb/run/section-places.ts";
import { defaultLayout } from "../../../src/leveldb/run/table-layout.ts";
import { type Bytes, compareBytes, concatBytes, toUtf8 } from "../../../src/lib/bytes.ts";
import { liveBytes } from "../../support/live-bytes.ts";
import { eachSeed } from "../../support/seed.ts";
import { compareRows, putBytes, type Row, RunFiles } from "./rows.ts";

const value = toUtf8("v");
const numbered = (number: number): string => `${number}`.padStart(5, "0");

/** Each shape gives the key with a number. */
const shapes: Record<string, (number: number, bytes: number) => string> = {
  "differ only at their end": (number, bytes) => numbered(number).padStart(bytes, "n"),
  "form groups": (number, bytes) => numbered(Math.floor(number / 20)).padEnd(bytes, "n") + numbered(number),
  "form pairs": (number, bytes) => numbered(number >> 1).padEnd(bytes, "n") + numbered(number),
};

for (const [name, keyOf] of Object.entries(shapes))
  test(`the index of long keys that ${name} takes less than 100 bytes of memory for each block`, () => {
    for (const bytes of [600, 4_000, 64_000]) {
      const rows = Array.from({ length: 100 }, (_, at) =>
        putBytes(toUtf8(keyOf(at, bytes)), at + 1, { value }),
      );
      // The short key leaves the file without a common prefix.
      rows.push(putBytes(toUtf8("!"), 1, { value }));
      const files = new RunFiles();
      const table = files.open(files.build(rows.sort(compareRows)));
      expect(table.residentBytes / table.footer.dataBlocks).toBeLessThan(100);
      const index = table.block(placeOfIndex(table.file, "newest").number);
      expect(index.length).toBeLessThan(table.footer.contentBytes / 7);
      for (const { key, sequence } of rows)
        expect(table.rows.newest.find(key, sequence, true)?.sequence).toBe(sequence);
    }
  });

test("the index of the versions of a long key takes a small part of the file, and finds each version", () => {
  const key = toUtf8("n".repeat(4_000));
  const rows = Array.from({ length: 3_000 }, (_, at) =>
    putBytes(key, 3_000 - at, { value: new Uint8Array(2_000) }),
  );
  const files = new RunFiles();
  const table = files.open(files.build(rows, { ...defaultLayout, splits: true, keepsHeads: true }));
  expect(table.block(placeOfIndex(table.file, "older").number).length).toBeLessThan(table.file.bytes / 30);
  // The heads would have been in memory all at once.
  expect(table.heads.older.hasHeads).toBe(false);
  for (let sequence = 1; sequence < 3_000; sequence += 7)
    expect(table.rows.older.find(key, sequence, true)?.sequence).toBe(sequence);
});

test("a file ends when its index has 2 MiB, however large the files of its merge are", () => {
  const options = {
    directory: "store",
    nextNumber: () => 1,
    dropped: undefined,
    layout: defaultLayout,
    built: () => {},
  };
  const writer = new RunWriter(new RunFiles(), options);
  let count = 0;
  for (; count < 400 && !writer.isFull(2 ** 30); count++) {
    const { key, record } = putBytes(toUtf8(numbered(count).padStart(2 ** 16, "n")), 1, { value });
    writer.add(concatBytes([key, record]), 0, key.length, key.length + record.length, 1);
  }
  expect(count).toBeWithin(256, 300);
});

test("gets and seeks with a truncated index find the same rows as a search of all rows", () => {
  eachSeed(20, (prng, seed) => {
    const prefix = "p".repeat(prng.pick([0, 10, 500]));
    // The keys end before, at and after the last byte that the index keeps.
    const randomKey = (): Bytes =>
      toUtf8(
        prefix +
          prng.pick(["a", "b"]) +
          "n".repeat(prng.pick([0, 61, 62, 63, 64, 900, 900, 900, 900, 900])) +
          prng.int(0, 60),
      );
    const rows: Row[] = Array.from({ length: 300 }, (_, at) =>
      putBytes(randomKey(), at + 2, { value: new Uint8Array(prng.int(0, 1500)) }),
    ).sort(compareRows);
    const run = new RunFiles().run([{ rows }]);
    const { table } = run.parts[0]!;
    expect(table.residentBytes / table.footer.dataBlocks, `SEED=${seed}`).toBeLessThan(100);
    for (let round = 0; round < 100; round++) {
      const key = concatBytes([randomKey(), toUtf8(prng.pick(["", "", "x"]))]);
      const sequence = prng.pick([1, prng.int(2, 302), Infinity]);
      const visible = rows.find((row) => compareBytes(row.key, key) === 0 && row.sequence <= sequence);
      if (compareBytes(key, table.file.smallest) >= 0 && compareBytes(key, table.file.largest) <= 0)
        expect(table.rows.newest.find(key, sequence, true)?.sequence, `SEED=${seed}`).toBe(visible?.sequence);
      const cursor = new RunCursor(run, Infinity);
      const found = (): number | undefined => (cursor.isValid ? cursor.sequence : undefined);
      cursor.seek(key);
      expect(found(), `SEED=${seed}`).toBe(rows.find((row) => compareBytes(row.key, key) >= 0)?.sequence);
      cursor.seekAfter(key);
      expect(found(), `SEED=${seed}`).toBe(rows.find((row) => compareBytes(row.key, key) > 0)?.sequence);
      cursor.seekBefore(key);
      const before = rows.findLast((row) => compareBytes(row.key, key) < 0)?.key;
      expect(found(), `SEED=${seed}`).toBe(
        before && rows.find((row) => compareBytes(row.key, before) === 0)!.sequence,
      );
    }
  });
});

test("a table does not keep the large block of its last get in memory", () => {
  const files = new RunFiles();
  const key = toUtf8("k");
  const file = files.build([putBytes(key, 1, { value: new Uint8Array(2 ** 20) })]);
  const tables = Array.from({ length: 20 }, () => files.open(file));
  const before = liveBytes();
  for (const table of tables) expect(table.rows.newest.find(key, 1, true)?.sequence).toBe(1);
  expect(liveBytes() - before).toBeLessThan(8 * 2 ** 20);
  for (const table of tables) table.release();
});

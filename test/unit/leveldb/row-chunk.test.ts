/** Goal: rows are the same before and after the transfer, and any other bytes are refused. */
import { describe, expect, test } from "bun:test";
import type { Prng } from "../../../src/env/prng.ts";
import {
  decodeRows,
  type LiveRow,
  RowChunk,
  RowChunkWriter,
} from "../../../src/leveldb/install/row-chunk.ts";
import { type Bytes, concatBytes, equalBytes, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { eachSeed } from "../../support/seed.ts";
import { put, putBytes, type Row, tombstone } from "./rows.ts";

const complete = { isComplete: true };

function chunkOf(rows: readonly Row[]): Bytes {
  const writer = new RowChunkWriter();
  for (const row of rows) addRow(writer, row);
  return writer.take(Infinity);
}

/** Rows come from the middle of a larger buffer. */
function addRow(writer: RowChunkWriter, { key, record, sequence }: Row): void {
  const bytes = concatBytes([new Uint8Array(3), key, record, new Uint8Array(2)]);
  writer.add(bytes, 3, 3 + key.length, 3 + key.length + record.length, sequence);
}

function liveRows(prng: Prng, count: number): Row[] {
  const rows: Row[] = [];
  let key = 0;
  for (let row = 0; row < count; row++) {
    key += prng.int(1, 1000);
    const value = new Uint8Array(prng.pick([0, 1, 100, 5000])).fill(prng.int(0, 255));
    const sequence = prng.pick([0, 1, 300, 2 ** 40, Number.MAX_SAFE_INTEGER]);
    const bytes = toUtf8(`k${String(key).padStart(8, "0")}`);
    rows.push(putBytes(bytes, sequence, { isComplete: true, value }));
  }
  return rows;
}

test("the example of the grammar holds", () => {
  const row = put("k", 300, { value: toUtf8("hi"), isComplete: true });
  expect(toHex(chunkOf([row]))).toBe("ac0201076b0102ac02016869");
  expect([...decodeRows(chunkOf([row]))]).toEqual([row]);
  expect([...decodeRows(new Uint8Array(0))]).toEqual([]);
});

test("rows are the same after encoding and decoding, with chunks of any size", () => {
  eachSeed(20, (prng) => {
    const rows = liveRows(prng, 60);
    const bytesMax = prng.pick([1, 30, 1000, 20_000]);
    const writer = new RowChunkWriter();
    const decoded: LiveRow[] = [];
    const takeAll = () => {
      const chunk = writer.take(bytesMax);
      const found = [...decodeRows(chunk)];
      decoded.push(...found);
      if (chunk.length > bytesMax) expect(found.length).toBe(1);
    };
    for (const row of rows) {
      if (prng.chance(1, 3)) writer.reserve(bytesMax);
      addRow(writer, row);
      if (writer.length >= bytesMax) takeAll();
    }
    while (writer.length > 0) takeAll();
    expect(decoded).toEqual(rows);
  });
});

test("the bytes of a chunk do not change after it was taken", () => {
  const writer = new RowChunkWriter();
  const rows = liveRowsOf(["a", "b", "c"]);
  for (const row of rows) addRow(writer, row);
  const first = writer.take(writer.length - 1);
  writer.reserve(10);
  for (const row of liveRowsOf(["d", "e"])) addRow(writer, row);
  expect([...decodeRows(first)]).toEqual(rows.slice(0, 2));
  expect([...decodeRows(writer.take(1000))].map(({ key }) => key)).toEqual(["c", "d", "e"].map(toUtf8));
});

function liveRowsOf(keys: readonly string[]): Row[] {
  return keys.map((key, at) => put(key, at + 1, complete));
}

test("a cut chunk is refused, unless the cut is between two rows", () => {
  const rows = liveRowsOf(["a", "b", "", "long".repeat(40)].sort());
  const whole = chunkOf(rows);
  const ends = rows.map((_, at) => chunkOf(rows.slice(0, at)).length);
  for (let length = 0; length < whole.length; length++) {
    const decode = () => [...decodeRows(whole.subarray(0, length))];
    if (ends.includes(length)) expect(decode().length).toBe(ends.indexOf(length));
    else expect(decode, `${length} bytes`).toThrow(DecodeError);
  }
  expect(() => [...decodeRows(concatBytes([whole, new Uint8Array(1)]))]).toThrow(DecodeError);
});

test.each([
  ["keys that go back", liveRowsOf(["b", "a"]), "rows do not ascend by key"],
  ["a key twice", liveRowsOf(["a", "a"]), "rows do not ascend by key"],
  ["a key after a longer one that begins with it", liveRowsOf(["ab", "a"]), "rows do not ascend by key"],
  ["a tombstone", [tombstone("a", 1)], "a row is a tombstone"],
  ["an incomplete record", [put("a", 1)], "the metadata of a row is incomplete or wrong"],
  ["a count of 0", [put("a", 1, { ...complete, count: 0 })], "the metadata of a row is incomplete or wrong"],
  [
    "a creation later than the row",
    [put("a", 1, { ...complete, created: 2 })],
    "the metadata of a row is incomplete or wrong",
  ],
])("%s: refused", (_, rows, why) => {
  expect(() => [...decodeRows(chunkOf(rows))]).toThrow(why);
  expect(() => [...decodeRows(chunkOf(rows))]).toThrow(DecodeError);
});

test("rows must ascend from chunk to chunk", () => {
  const chunk = chunkOf(liveRowsOf(["b", "c"]));
  const after = (key: string) => ({ key: toUtf8(key), sequence: 9, isTombstone: false });
  for (const above of ["", "a", "aaa"]) expect(new RowChunk(chunk, false, after(above)).isValid).toBe(true);
  for (const above of ["b", "ba", "c"])
    expect(() => new RowChunk(chunk, false, after(above))).toThrow(DecodeError);
  expect(new RowChunk(new Uint8Array(0), false, after("z")).isValid).toBe(false);
});

describe("a chunk with history", () => {
  test("contains the versions of a key from new to old, also across chunks", () => {
    const rows = [tombstone("a", 9), put("a", 5, complete), put("a", 2, complete), put("b", 7, complete)];
    expect([...decodeRows(chunkOf(rows), true)]).toEqual(rows);
    expect(() => [...decodeRows(chunkOf(rows))]).toThrow(DecodeError);
    const next = new RowChunk(chunkOf(rows), true, { key: toUtf8("a"), sequence: 10, isTombstone: true });
    expect(next.newerSequence).toBe(10);
    next.advance();
    expect(next.newerSequence).toBe(9);
    for (let count = 0; count < 2; count++) next.advance();
    expect(next.newerSequence).toBe(Infinity);
  });

  test.each([
    ["versions from old to new", [put("a", 2, complete), put("a", 5, complete)], "do not descend"],
    ["a version twice", [put("a", 2, complete), put("a", 2, complete)], "do not descend"],
    ["keys that go back", [put("b", 2, complete), put("a", 1, complete)], "do not ascend by key"],
    ["a deletion that hides nothing", [tombstone("a", 2), put("b", 1, complete)], "is a tombstone"],
  ])("%s: refused", (_, rows, why) => {
    expect(() => [...decodeRows(chunkOf(rows), true)]).toThrow(why);
    const [first, second] = rows as [Row, Row];
    const { key, sequence } = first;
    const isTombstone = equalBytes(first.record, tombstone("", 0).record);
    expect(() => new RowChunk(chunkOf([second]), true, { key, sequence, isTombstone })).toThrow(why);
  });
});

test("any bytes are either rows in order or a DecodeError", () => {
  eachSeed(300, (prng) => {
    const bytes = chunkOf(liveRows(prng, 3)).slice();
    for (let flips = prng.int(1, 3); flips > 0; flips--)
      bytes[prng.int(0, bytes.length - 1)]! ^= prng.pick([1, 0x80, 0xff]);
    let last: Bytes | undefined;
    try {
      for (const { key } of decodeRows(bytes)) {
        if (last !== undefined) expect(Buffer.compare(last, key)).toBe(-1);
        last = key;
      }
    } catch (error) {
      expect(error).toBeInstanceOf(DecodeError);
    }
  });
});

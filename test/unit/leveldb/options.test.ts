import { expect, test } from "bun:test";
import { filesOf, readManifest } from "../../../src/leveldb/manifest.ts";
import type { StoreOptions } from "../../../src/leveldb/options.ts";
import { packRows } from "../../../src/leveldb/run/packed-block.ts";
import { defaultLayout } from "../../../src/leveldb/run/table-layout.ts";
import { fromHex, toHex, toUtf8 } from "../../../src/lib/bytes.ts";
import { ByteWriter } from "../../../src/lib/codec.ts";
import { eachSeed } from "../../support/seed.ts";
import { contentOf } from "./directory-content.ts";
import { at, directory, failureOf, TextStore } from "./text-store.ts";

const keyOf = (number: number) => `customers/europe/orders/${1000 + number}`;
const bytesOf = (db: TextStore) => Number(db.store.getProperty("kvraft.file-bytes"));
const formatOf = (db: TextStore) => db.disk.read(`${directory}/MANIFEST`)![8];
const firstFile = (db: TextStore) => filesOf(readManifest(db.disk, directory))[0]!;

function filled(options: StoreOptions = {}): TextStore {
  const db = new TextStore(options);
  for (let number = 0; number < 2000; number++)
    db.put(keyOf(number), `{"state":"delivered","price":${number}}`);
  db.flush();
  return db;
}

function blocksReadBy(db: TextStore, read: () => void): number {
  const before = db.tables.blocksRead;
  read();
  return db.tables.blocksRead - before;
}

test("the default options write the same bytes as version 0.3.0", () => {
  expect(contentOf(filled().disk, directory)).toEqual({
    "000001.run": "8764990014033028267",
    MANIFEST: "4425510542439059310",
  });
});

test("a packed block has the bytes of the example", () => {
  const payload = new ByteWriter();
  packRows(fromHex("0702026b6101030702026b620103")!, { ...defaultLayout, compression: "prefixes" }, payload);
  expect(toHex(payload.view())).toBe("070202006b6101030702020162010301020000000e00000000000000");
});

test("each open may choose another compression, and only packed files need the new MANIFEST", () => {
  const db = filled();
  const [content, plain] = [db.all(), bytesOf(db)];
  for (const [compression, part, format] of [
    ["prefixes", 0.7, 5],
    ["zstd", 0.2, 5],
    ["none", 1, 3],
  ] as const) {
    db.store.close();
    db.store = db.open({ compression, paranoidChecks: true });
    db.store.compactRange();
    expect(db.all()).toBe(content);
    expect(bytesOf(db)).toBeLessThanOrEqual(part * plain);
    expect(formatOf(db)).toBe(format);
  }
});

test("a packed block fits its page when the rows suddenly compress worse", () => {
  eachSeed(3, (prng) => {
    const db = new TextStore({ compression: "zstd" });
    for (let number = 0, most = 0; number < 1500; number++) {
      if (prng.chance(1, 100)) most = prng.pick([0, 3, 255]);
      db.store.put(
        toUtf8(keyOf(number)),
        new Uint8Array(prng.int(0, 400)).map(() => prng.int(0, most)),
      );
    }
    const content = db.all();
    db.flush();
    expect(db.all()).toBe(content);
    const blocks = [...db.tables.salvage(`${directory}/000001.run`)].slice(0, -3);
    expect(Math.max(...blocks.map(({ bytes }) => bytes.length))).toBeWithin(3800, 4057);
  });
});

test("old versions in a compressed file count with their compressed size", () => {
  const db = new TextStore({ compression: "zstd", versioned: { start: toUtf8("") } });
  for (let number = 0; number < 1000; number++) db.put(keyOf(number % 900), "v".repeat(300));
  db.flush();
  const { aging, bytes } = firstFile(db);
  expect(aging.reduce((sum, each) => sum + each.bytes, 0) / bytes).toBeWithin(0.03, 0.1);
});

test("blockBytes sets the number of blocks, and the cache keeps large blocks within its size", () => {
  const db = filled({ blockBytes: 16_384, cacheBytesMax: 50_000 });
  expect([firstFile(filled()).blocks, firstFile(db).blocks]).toEqual([41, 13]);
  const memory = () => Number(db.store.getProperty("leveldb.approximate-memory-usage"));
  const before = memory();
  const reads = blocksReadBy(db, () => {
    for (let number = 0; number < 2000; number++) db.get(keyOf(number));
  });
  expect(reads).toBe(11);
  expect(memory() - before).toBeWithin(16_000, 53_000);
});

test.each([
  [0, 1990, 2100],
  [4, 300, 600],
  [10, 5, 40],
  [30, 1, 3],
])("a filter of %d bits for each key causes %d to %d useless reads", (filterBitsPerKey, least, most) => {
  const db = filled({ filterBitsPerKey, cacheBytesMax: 0 });
  const reads = blocksReadBy(db, () => {
    for (let number = 0; number < 2000; number++) db.get(`${keyOf(number)}?`);
  });
  expect(reads).toBeWithin(least, most);
});

test.each([
  [undefined, true, false],
  [true, true, true],
  [false, false, false],
])("fillCache %p: a get fills the cache: %p; an iterator: %p", (fillCache, byGet, byIterator) => {
  const db = filled();
  db.store.get(toUtf8(keyOf(0)), { fillCache });
  db.store.newIterator({ fillCache }).seekToLast();
  expect([0, 1999].map((number) => blocksReadBy(db, () => db.get(keyOf(number))) === 0)).toEqual([
    byGet,
    byIterator,
  ]);
});

test("paranoid checks find a corrupt block at the open; otherwise it ends an iterator, with a status", () => {
  const db = filled();
  db.store.close();
  db.disk.damage(
    `${directory}/000001.run`,
    db.disk.read(`${directory}/000001.run`)!.fill(255, 10_000, 10_004),
  );
  expect(failureOf(() => db.open({ paranoidChecks: true })).message).toContain(
    '000001.run": block 2: the checksum',
  );
  const iterator = db.open().newIterator();
  const failure = failureOf(() => db.all(iterator));
  expect([iterator.valid(), iterator.status()]).toEqual([false, failure]);
  iterator.seekToLast();
  expect([at(iterator), iterator.status()]).toEqual([expect.stringContaining("2999"), undefined]);
  failureOf(() => iterator.seek(toUtf8(keyOf(130))));
  expect([iterator.valid(), iterator.status()?.code]).toEqual([false, "CORRUPTION"]);
});

test("a wrong option is refused by its name", () => {
  const db = new TextStore();
  const wrong = {
    blockBytes: 4,
    cacheBytesMax: Number.NaN,
    filterBitsPerKey: "10",
    compression: "snappy",
    runsMax: 0,
  };
  for (const [name, value] of Object.entries(wrong))
    expect(failureOf(() => db.open({ [name]: value })).message).toStartWith(
      `Cannot use the option ${name}: it is`,
    );
});

test("without fillCache, the search among many versions of one key leaves the cache empty", () => {
  const db = new TextStore({ versioned: { start: new Uint8Array(0) } });
  const key = toUtf8("often");
  db.put("often", "first");
  for (let number = 0; number < 200; number++) db.put("often", `${number}`.repeat(200));
  db.flush();
  const options = { sequence: 1, fillCache: false };
  const get = () => expect(db.store.get(key, options)).toEqual(toUtf8("first"));
  const seek = () => db.store.newIterator(options).seek(key);
  // The first read also loads the index of the file.
  db.store.get(key, { fillCache: false });
  for (const read of [get, seek]) {
    const reads = blocksReadBy(db, read);
    expect(reads).toBeGreaterThan(2);
    expect(blocksReadBy(db, read)).toBe(reads);
  }
});

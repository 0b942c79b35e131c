import { constants, Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { PageReads } from "../../../src/env/tables/page-reads.ts";
import { SqliteBlocks, schema } from "../../../src/env/tables/sqlite-blocks.ts";
import { LevelDB } from "../../../src/leveldb/embedded/embedded-level-db.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

test("long blocks are read correctly when their pages are scattered over the file", () => {
  const path = `${temporaryDirectory()}/table`;
  const blocks = [300_000, 5000, 140_000].map((bytes) => crypto.getRandomValues(new Uint8Array(bytes)));
  const database = new Database(path);
  database.run(`PRAGMA synchronous = OFF; ${schema}`);
  const insert = (number: number, bytes: Uint8Array) =>
    database.run("INSERT INTO block VALUES (?, ?)", [number, bytes]);
  // Deleted rows leave holes, which SQLite fills with the pages of the next rows.
  for (let number = 10; number < 40; number++) insert(number, new Uint8Array(13_000));
  database.run("DELETE FROM block WHERE number % 2 = 0");
  for (const [number, bytes] of blocks.entries()) insert(number, bytes);
  database.close();
  const file = new SqliteBlocks(path, new PageReads());
  const found = blocks.map((_, number) => file.blocks(number, 1)[0]!);
  file.close();
  expect(found.map((bytes, number) => Buffer.compare(bytes, blocks[number]!))).toEqual([0, 0, 0]);
});

/** The bytes that this machine's SQLite reserves in each page. It can raise that number, but never lower it. */
const ownReserve = (() => {
  const path = `${temporaryDirectory()}/table`;
  using database = new Database(path);
  database.run(`PRAGMA synchronous = OFF; ${schema}`);
  return readFileSync(path)[20];
})();

/** Rewrites a file so that each page ends with reserved bytes, as in the files of Apple's SQLite. */
function reserve(path: string, bytes: number): void {
  const database = new Database(path);
  database.run("PRAGMA synchronous = OFF");
  database.fileControl(constants.SQLITE_FCNTL_RESERVE_BYTES, new Int32Array([bytes, 0]));
  database.run("VACUUM");
  database.close();
  expect(readFileSync(path)[20]).toBe(bytes);
}

test.each([0, 1, 12, 32, 255].filter((bytes) => bytes >= ownReserve))(
  "pages with %d reserved bytes are read, and salvaged without the header",
  (reserved) => {
    const path = `${temporaryDirectory()}/table`;
    // All lengths around those at which a row gets its first and its second overflow page.
    const around = (length) => Array.from({ length: 40 }, (_, at) => length - 20 + at);
    const lengths = [0, 1, 4056, 200_000, ...around(4058 - reserved), ...around(8150 - 2 * reserved), 7];
    const blocks = lengths.map((length, number) =>
      Uint8Array.from({ length }, (_, at) => (at + number) % 251),
    );
    const database = new Database(path);
    database.run(`PRAGMA synchronous = OFF; ${schema}`);
    for (const [number, bytes] of blocks.entries())
      database.run("INSERT INTO block VALUES (?, ?)", [number, bytes]);
    database.close();
    reserve(path, reserved);
    const file = new SqliteBlocks(path, new PageReads());
    const found = [];
    while (found.length < blocks.length)
      found.push(...file.blocks(found.length, blocks.length - found.length));
    file.close();
    expect(found).toEqual(blocks);
    writeFileSync(path, readFileSync(path).fill(77, 0, 4096));
    expect(Array.from(SqliteBlocks.salvage(path), ({ bytes }) => bytes)).toEqual(blocks);
  },
);

test("a store whose files have 12 reserved bytes a page opens, and has all its keys", () => {
  const directory = `${temporaryDirectory()}/store`;
  const valueAt = (at) =>
    Bun.hash(`${at}`)
      .toString(36)
      .repeat(at % 100 === 0 ? 900 : 3);
  const numbers = Array.from({ length: 3000 }, (_, at) => at);
  const written = LevelDB.open(directory, { createIfMissing: true });
  for (const at of numbers) written.put(`key${at}`, valueAt(at));
  written.compactRange();
  written.close();
  const runs = readdirSync(directory).filter((name) => name.endsWith(".run"));
  expect(runs).not.toEqual([]);
  for (const name of runs) reserve(`${directory}/${name}`, 12);
  const store = LevelDB.open(directory);
  const values = numbers.map((at) => Buffer.from(store.get(`key${at}`)!).toString());
  store.close();
  expect(values).toEqual(numbers.map(valueAt));
});

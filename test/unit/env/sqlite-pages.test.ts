import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { closeSync, mkdtempSync, openSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { Prng } from "../../../src/env/prng.ts";
import { SqlitePages } from "../../../src/env/tables/sqlite-pages.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import { repetitions } from "../../faults/repetitions.ts";

// Goal: the pages are a sound database of SQLite. Method: SQLite checks them, and both readers must find each block.

const folder = mkdtempSync(`${tmpdir()}/kvraft-pages-`);
afterAll(() => rmSync(folder, { recursive: true }));
const prng = new Prng(1);
const noise = Uint8Array.from({ length: 1_100_000 }, () => prng.u32());
const times = (count, sizeOf) => Array.from({ length: count }, (_, at) => sizeOf(at));

/** Returns the number of writes. */
function writeAndCheck(sizes) {
  const path = `${folder}/1.run`;
  const blocks = sizes.map((size, at) => noise.subarray(at % 1000, (at % 1000) + size));
  const descriptor = openSync(path, "w");
  let writes = 0;
  const pages = new SqlitePages((offset, bytes) => {
    writes++;
    writeSync(descriptor, bytes, 0, bytes.length, offset);
  });
  for (const block of blocks) pages.add(block);
  pages.finish();
  closeSync(descriptor);
  using database = new Database(path, { readonly: true });
  expect(database.query("PRAGMA integrity_check").values()).toEqual([["ok"]]);
  expect(database.query("SELECT count(*) FROM block").values()).toEqual([[blocks.length]]);
  const find = database.query("SELECT bytes FROM block WHERE number = ?");
  const table = new SqliteTables().open(path);
  const isWrong = (block, at) =>
    [table.block(at), find.values(at)[0][0]].some((found) => Buffer.compare(found, block) !== 0);
  expect(blocks.findIndex(isWrong)).toBe(-1);
  table.close();
  return writes;
}

test.each([
  ["no block", []],
  ["one long block", [300_000]],
  ["tiny blocks", times(20_000, (at) => at % 130)],
  ["blocks of about one page", times(600, (at) => 4000 + at)],
  ["blocks of about two pages", times(200, (at) => 8100 + at)],
  ["a full root", times(360, () => 4000)],
  ["one leaf more than the root holds", times(361, () => 4000)],
  ["blocks of any size", times(500, () => prng.int(0, 2 ** prng.int(1, 18)))],
])("SQLite reads a file with %s", (_, sizes) => {
  writeAndCheck(sizes);
});

test.if(repetitions(0, 1) > 0)("SQLite reads a file of four levels that reaches beyond its lock page", () => {
  writeAndCheck(times(130_600, (at) => (at < 130_000 ? 4000 : 1_000_000)));
});

test.each([4000, 20_000, 1_000_000])("a MB in blocks of %d bytes takes at most 16 writes", (size) => {
  expect(writeAndCheck(times(4_000_000 / size, () => size))).toBeLessThanOrEqual(4 * 16);
});

import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { SqliteBlocks, schema } from "../../../src/env/tables/sqlite-blocks.ts";
import { cleanUp, temporaryFolder } from "../../e2e/processes.ts";

afterAll(cleanUp);

test("long blocks are read correctly when their pages are scattered over the file", () => {
  const path = `${temporaryFolder()}/table`;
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
  const file = new SqliteBlocks(path);
  const found = blocks.map((_, number) => file.blocks(number, 1)[0]!);
  file.close();
  expect(found.map((bytes, number) => Buffer.compare(bytes, blocks[number]!))).toEqual([0, 0, 0]);
});

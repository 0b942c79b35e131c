import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Prng } from "../../../src/env/prng.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import { defaultLayout } from "../../../src/leveldb/run/table-layout.ts";
import { TableWriter } from "../../../src/leveldb/run/table-writer.ts";
import { addRow, put, RunFiles } from "./rows.ts";

const layout = { ...defaultLayout, fillsPages: true };
const directory = mkdtempSync(join(tmpdir(), "kvraft-blocks-"));
afterAll(() => rmSync(directory, { recursive: true }));

test.each([
  [1400, 1400],
  [2048, 2048],
  [1800, 3000],
  [100, 4000],
])("values of %d to %d bytes take less than 1.25 times their size in a file", (least, most) => {
  const [path, prng] = [join(directory, `${least}.run`), new Prng(least)];
  const writer = new TableWriter(1, new SqliteTables().begin(path), undefined, layout);
  const sizes = Array.from({ length: 1000 }, () => prng.int(least, most));
  for (const [at, size] of sizes.entries())
    addRow(writer, put(`${1000 + at}`, 1, { value: new Uint8Array(size) }));
  writer.finish();
  expect(statSync(path).size / sizes.reduce((sum, size) => sum + size)).toBeLessThan(1.25);
});

test("a value larger than a page shares no block, so the cache never has the bytes that its reader keeps", () => {
  const files = new RunFiles();
  const file = files.build([put("a", 1), put("b", 1, { value: new Uint8Array(4100) }), put("c", 1)], layout);
  expect(files.open(file).footer.dataBlocks).toBe(3);
});

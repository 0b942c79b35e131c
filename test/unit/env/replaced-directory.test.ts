import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";

const root = mkdtempSync(join(tmpdir(), "kvraft-replaced-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

test("an abandoned build removes its own file, and no file of a directory that has replaced its directory", () => {
  const directory = join(root, "store");
  const path = join(directory, "000001.run");
  const tables = new SqliteTables();
  mkdirSync(directory);
  tables.begin(path).abandon();
  expect(existsSync(path)).toBe(false);

  const builder = tables.begin(path);
  renameSync(directory, join(root, "moved"));
  mkdirSync(directory);
  writeFileSync(path, "a run of another store");
  builder.abandon();
  expect(readFileSync(path, "utf8")).toBe("a run of another store");
});

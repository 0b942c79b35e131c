import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { namedTestsOf } from "./named-tests.ts";

// Goal: each line of FIELD-REPORTS.md is complete and names tests that exist.

const rows = readFileSync("test/faults/FIELD-REPORTS.md", "utf8")
  .split("\n")
  .filter((line) => /^\| [A-Z]/.test(line))
  .map((line) => line.split(/ ?\| ?/).slice(1, -1));

test("every line has an id of its own, a symptom, its source and tests", () => {
  const ids = rows.map(([id]) => id);
  expect(ids).toEqual([...new Set(ids)]);
  expect(rows.filter((cells) => cells.length !== 4 || cells.includes(""))).toEqual([]);
});

test("every line names tests that exist", () => {
  const fileOf = (name: string) => /^`(test\/.+\.ts)`$/.exec(name)?.[1] ?? namedTestsOf(name)[0]?.file ?? "";
  const names = rows.flatMap(([, , , tests]) => tests!.split("; "));
  expect(names).not.toBeEmpty();
  expect(names.filter((name) => !existsSync(fileOf(name)))).toEqual([]);
});

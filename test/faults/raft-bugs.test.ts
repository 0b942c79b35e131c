import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { problemsOf } from "./named-tests.ts";

// Goal: each line of RAFT-BUGS.md names tests that exist, or the reason why there is none.

const rows = readFileSync("test/faults/RAFT-BUGS.md", "utf8")
  .split("\n")
  .map((line) => /^\| ([A-Z]\d+) \| (.+?) \| (.*?) ?\| (.+) \|$/.exec(line))
  .filter((match) => match !== null)
  .map(([, id, , , cover]) => ({ id: id!, cover: cover! }));

test("every line has an id of its own", () => {
  const ids = rows.map(({ id }) => id);
  expect(ids).not.toBeEmpty();
  expect(ids).toEqual([...new Set(ids)]);
});

test("every line names a test that exists, or a reason", () => {
  expect(rows.flatMap(({ id, cover }) => problemsOf(id, cover))).toEqual([]);
});

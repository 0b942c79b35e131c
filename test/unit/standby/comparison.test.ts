import { expect, test } from "bun:test";
import { emptyBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { compareWith } from "../../../src/standby/comparison.ts";

/** Two such records fill a page. */
const record = { value: new Uint8Array(600_000), created: 1, modified: 1, count: 1 };
const rowsOf = (keys: string) => [...keys].map((key) => ({ key: toUtf8(key), record }));

test.each([
  ["the source's", "a", "a\0"],
  ["the standby's", "abc", "b\0"],
])("equal clusters show no difference when %s page ends first", async (_, theirs, wanted) => {
  const host = { range: async (read) => ({ rows: rowsOf("ab"), next: read }) };
  const page = { rows: rowsOf(theirs), next: toUtf8(`${theirs.at(-1)}\0`) };
  const { differing, next } = await compareWith(host, Promise.resolve(page), 1, emptyBytes);
  expect(differing).toEqual([]);
  expect(fromUtf8(next)).toBe(wanted);
});

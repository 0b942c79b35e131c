import { expect, test } from "bun:test";
import { holderOf, utf8 } from "../../../web/byte-text.ts";
import { formatOf, problemOf } from "../../../web/editor/formats.ts";
import { changedLines } from "../../../web/keys/changed-lines.ts";

// Goal: the console recognises JSON and YAML, explains what breaks them, compares values, and names the holder of a lock.

test.each([
  ['{"a":1}', "JSON"],
  [" [1]", "JSON"],
  ["\ufeff[1]", "JSON"],
  ["a: 1", "YAML"],
  ["a: &x [1]\r\nb: *x\r\n---\r\n- !Ref c\r\n---\r\n", "YAML"],
  ["5", undefined],
  ["", undefined],
  ["http://host:80/", undefined],
  ["some\nlines", undefined],
  ['{"a":1', undefined],
])("the format of %j is %s", (text, format) => {
  expect<unknown>(formatOf(text)).toBe(format);
});

test.each([
  ["a: 1\n b: 2", "line 1"],
  ["a:\n\t- 1", "Tabs"],
  ["a:\n  b: 1\n  b: 2", "b is there twice"],
  ["a: *x", "no anchor"],
  ["a:1\nb:2", "plain text"],
  ["", "plain text"],
])("%j is broken YAML", (text, problem) => {
  expect(problemOf("YAML", text)).toContain(problem);
});

test("broken JSON is explained with its place", () => {
  expect(problemOf("JSON", "[\n  1,,\n  2]")).toBe("Value expected at line 2, column 5");
  for (const text of ["", "[1,]", "[1] // one", "\u00a0[]"]) expect(problemOf("JSON", text)).toBeString();
});

test("a comparison shows each kind of difference, and gives up on large ones", () => {
  const compared = (before, after) => changedLines(utf8(before), utf8(after));
  const lines = (count, mark) => Array.from({ length: count }, (_, at) => `${mark}${at}`).join("\n");
  expect(compared("a", "a")).toEqual([]);
  expect(compared(lines(9, ""), lines(10, ""))).toEqual(["…", " 6", " 7", " 8", "+9"]);
  expect(compared("a", "a\n")).toEqual([" a", "+"]);
  expect(compared("\ufeffa\r\n", "a\n")).toEqual(["-<BOM>a<CR>", "+a", " "]);
  expect(compared("[1]", "[ 1]")).toEqual(["-[1]", "+[ 1]"]);
  expect(compared("a", "a\r")).toEqual([expect.stringContaining("61  "), expect.stringContaining("61 0d")]);
  expect(compared(lines(600, "a"), lines(600, "b"))).toBeUndefined();
  expect(compared("", "a".repeat(300_000))).toBeUndefined();
});

test("only the value that the library writes becomes a host and a process", () => {
  expect(holderOf({ value: '{"host":"db1","pid":7}' })).toBe("db1, process 7");
  for (const value of ["", "null", "worker-1", '{"host":"db1","pid":7,"port":1}', '{"host":"db1"}'])
    expect(holderOf({ value })).toBe(value);
});

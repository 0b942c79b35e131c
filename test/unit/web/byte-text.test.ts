import { expect, test } from "bun:test";
import {
  escaped,
  indentedJson,
  keyOfTyped,
  parseHex,
  plainTextOf,
  previewOf,
  typedFormOf,
  unescaped,
  utf8,
} from "../../../web/byte-text.ts";

test("the text of a key is visible and leads back to the same bytes", () => {
  const parts = [
    ...["\\", "x41", "é", "😀", "\u202e", "\ufeff", "\n", " ", "\u00a0", ""].map(utf8),
    [0xff],
    [0xc3],
  ];
  for (const a of parts)
    for (const b of parts)
      for (const c of parts) {
        const key = Uint8Array.from([...a, ...b, ...c]);
        expect(unescaped(escaped(key))).toEqual(key);
        expect(escaped(key)).not.toMatch(/\p{C}|^\s|\s$/u);
      }
});

test("invalid bytes leave the characters around them as they are", () => {
  for (const invalid of ["\\xff\\xfe", "\\xc3", "\\xc0\\x80", "\\xed\\xa0\\x80", "\\xf4\\x90\\x80\\x80"])
    expect(escaped(unescaped(`é€/${invalid}😀`))).toBe(`é€/${invalid}😀`);
});

test("the JSON view changes only white space", () => {
  expect(indentedJson('{"a":12345678901234567891, "a":[{}," \\",:"]}')).toBe(
    '{\n  "a": 12345678901234567891,\n  "a": [\n    {},\n    " \\",:"\n  ]\n}',
  );
  expect(indentedJson("\ufeff[1,\r\n2]")).toBe("\ufeff[\r\n  1,\r\n  2\r\n]");
  expect(indentedJson("{a}")).toBeUndefined();
});

test("the editor takes a value as text only if it has no control character except tabs and line ends", () => {
  expect(["\ufeffa\n\t", "a\r\n", "a\r", "\0"].map((text) => plainTextOf(utf8(text)))).toEqual([
    "\ufeffa\n\t",
    "a\r\n",
    undefined,
    undefined,
  ]);
  for (const text of ["0", "0g"]) expect(() => parseHex(text)).toThrow("pairs");
});

test("a preview does not cut a character", () => {
  expect(previewOf({ value: `a${"😀".repeat(50)}` })).toBe(`a${"😀".repeat(29)}…`);
  expect(previewOf({ value: `${"é".repeat(59)}a\r\nb` })).toBe(`${"é".repeat(59)}a…`);
});

test.each([
  ["C:\\\\a/", "C:\\a/", "C:\\\\a/\\\\x64"],
  ["\\xff/", "\\xff/", "\\xff/\\\\x64"],
])("a new key below %j has the bytes of that prefix, and then what was typed", (prefix, shown, key) => {
  expect(typedFormOf(prefix)).toBe(shown);
  expect(keyOfTyped(`${shown}\\x64`, prefix)).toBe(key);
});

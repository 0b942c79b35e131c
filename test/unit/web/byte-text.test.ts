import { expect, test } from "bun:test";
import {
  escaped,
  indentedJson,
  parseHex,
  plainTextOf,
  previewOf,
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

test("the JSON view changes only white space", () => {
  expect(indentedJson('{"a":12345678901234567891, "a":[{}," \\",:"]}')).toBe(
    '{\n  "a": 12345678901234567891,\n  "a": [\n    {},\n    " \\",:"\n  ]\n}',
  );
  expect(indentedJson("{a}")).toBeUndefined();
});

test("the editor takes a value as text only if a text field keeps it", () => {
  expect(["\ufeffa\n\t", "a\r\n", "\0"].map((text) => plainTextOf(utf8(text)))).toEqual([
    "\ufeffa\n\t",
    undefined,
    undefined,
  ]);
  for (const text of ["0", "0g"]) expect(() => parseHex(text)).toThrow("pairs");
});

test("a preview does not cut a character", () => {
  expect(previewOf({ value: `a${"😀".repeat(50)}` })).toBe(`a${"😀".repeat(29)}…`);
});

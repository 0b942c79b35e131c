import { expect, test } from "bun:test";
import { Prng } from "../../../../src/env/prng.ts";
import { JsonNumber, readDocument } from "../../../../src/protocols/json/document.ts";

const seed = Number(process.env["SEED"] ?? 1);
const parts = [
  "{",
  "}",
  "[",
  "]",
  ":",
  ",",
  '"',
  "\\",
  "\n",
  "\t",
  "\u00a0",
  "0",
  "-",
  "1.5e3",
  "true",
  "nul",
  "\\u00e",
  "a",
  "\r",
  "  ",
  "//",
  "/**/",
  "\ufeff",
  "\u2028",
  `"${"é\\n".repeat(20)}"`,
];
const start =
  '{"a": [1, -2.50, "x\\n\\u00e9\\"", {"b": null}], "c":\t{"d": [], "e": {}}, "f": [true, false, ""], ' +
  `"${"long".repeat(20)}": "${'\\"é'.repeat(20)}"}`;

/** Returns the value as JSON, or undefined when the text is not valid. */
function resultOf(read: () => unknown): string | undefined {
  try {
    return JSON.stringify(read(), (_, value) => (value instanceof JsonNumber ? Number(value.text) : value));
  } catch {
    return undefined;
  }
}

test("takes and refuses the same texts as JSON.parse, and finds the same values", () => {
  const prng = new Prng(seed);
  let problem = "";
  const fail = (_: number, text: string) => {
    problem = text;
    return new Error(text);
  };
  let validCount = 0;
  for (let round = 0; round < 20_000; round++) {
    let text = start;
    for (let change = prng.int(0, 3); change > 0; change--) {
      const at = prng.int(0, text.length);
      text = text.slice(0, at) + prng.pick(parts) + text.slice(at + prng.int(0, 2));
    }
    const wanted = resultOf(() => JSON.parse(text));
    const found = resultOf(() => readDocument(Buffer.from(text), { error: fail, countPart: () => {} }).value);
    // JSON.parse takes a field that is there twice.
    if (found === undefined && problem.endsWith("is there twice")) continue;
    if (wanted !== undefined) validCount++;
    expect([`SEED=${seed} ${text}`, found]).toEqual([`SEED=${seed} ${text}`, wanted]);
  }
  expect(validCount).toBeGreaterThan(1000);
});

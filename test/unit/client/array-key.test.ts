// Goal: array keys keep their stored format, their order and their separation.
import { expect, test } from "bun:test";
import {
  type ArrayKey,
  decodeKey,
  encodeKey,
  encodePrefix,
} from "../../../src/client/arguments/array-key.ts";
import type { Prng } from "../../../src/env/prng.ts";
import { eachSeed } from "../../support/seed.ts";
import vectors from "../../support/vectors/array-keys.json" with { type: "json" };

type Part = ArrayKey[number];

const pieces = ["a", "b", "/", "~", "0", "1", "~1", "~a5", "~@", "-", " ", "\0", "é", "\uffff", "🙂"];
const [firstMs, lastMs] = [Date.parse("0000-01-01T00:00Z"), Date.parse("9999-12-31T23:59:59.999Z")];
const listOf = <Item>(length: number, make: () => Item) => Array.from({ length }, make);
const order = (a, b) => (a < b ? -1 : Number(a > b));
const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));

function randomInteger(prng: Prng): Part {
  const digits = prng.pick([0, 0, 1, 2, 15, 24, 25, 26, 50, prng.int(0, 80)]);
  const size = prng.chance(1, 2)
    ? 10n ** BigInt(digits) + BigInt(prng.int(0, 2) - 1)
    : BigInt(listOf(digits + 1, () => prng.int(0, 9)).join(""));
  const value = prng.chance(1, 2) ? size : -size;
  return Number.isSafeInteger(Number(value)) && prng.chance(1, 2) ? Number(value) : value;
}
const randomDate = (prng: Prng): Part =>
  new Date(prng.pick([firstMs, lastMs, -1, 0, 1, firstMs + (prng.u32() / 2 ** 32) * (lastMs - firstMs)]));
const randomString = (prng: Prng, from = pieces): Part =>
  listOf(prng.int(0, 3), () => prng.pick(from)).join("");
const randomPart = (prng: Prng) => prng.pick([randomInteger, randomDate, randomString])(prng);
const identityOf = (part: Part) =>
  part instanceof Date ? `date ${+part}` : typeof part === "string" ? `text ${part}` : `${part}`;

test("keys sort by their first different part, and a shorter array comes first", () => {
  const word = (prng: Prng) => randomString(prng, ["0", "a", "b", "~", "é", "\uffff", "🙂"]);
  eachSeed(30, (prng) => {
    const kinds = listOf(3, () => prng.pick([randomInteger, randomDate, word]));
    const arrays = listOf(60, () => kinds.slice(0, prng.int(1, 3)).map((make) => make(prng)));
    for (const a of arrays)
      for (const b of arrays) {
        const orders = a
          .slice(0, b.length)
          .map((part, at) => (typeof part === "string" ? byBytes : order)(part, b[at]));
        if (byBytes(encodeKey(a), encodeKey(b)) !== (orders.find(Boolean) ?? order(a.length, b.length)))
          throw new Error(`${encodeKey(a)} and ${encodeKey(b)} are in the wrong order`);
      }
  });
  expect(byBytes(encodeKey(["a-b", 1]), encodeKey(["a", 1]))).toBe(-1);
});

test("different arrays give different keys, and a prefix covers exactly the longer arrays with its parts", () => {
  let covered = 0;
  eachSeed(30, (prng) => {
    const parts = listOf(5, () => randomPart(prng));
    // Strings that imitate the encoding of other parts.
    parts.push(encodeKey([parts[0]]), encodeKey(parts.slice(0, 2)), `${parts[0]}`, "");
    const arrays = listOf(120, () => listOf(prng.int(1, 3), () => prng.pick(parts))).map((array) => ({
      names: array.map(identityOf),
      key: encodeKey(array),
      prefix: encodePrefix(array),
    }));
    for (const a of arrays)
      for (const b of arrays) {
        const isStart = a.names.every((name, at) => name === b.names[at]);
        const [isSame, isCovered] = [a.key === b.key, b.key.startsWith(a.prefix)];
        if (isCovered) covered++;
        if (
          isSame !== (isStart && a.names.length === b.names.length) ||
          isCovered !== (isStart && a.names.length < b.names.length)
        )
          throw new Error(`${JSON.stringify(a.names)} and ${JSON.stringify(b.names)} are not kept apart`);
      }
  });
  expect(covered).toBeGreaterThan(100);
});

test.each<[string, unknown[]]>([
  ["a safe integer", [1.5, 2 ** 53, -(2 ** 53), Number.NaN, Number.POSITIVE_INFINITY]],
  ["a valid date", [new Date(Number.NaN), new Date(firstMs - 1), new Date(lastMs + 1)]],
  ["a string without half", ["\ud83d", "a\ude42"]],
  ["a string, an integer or a Date", [undefined, null, true, {}, ["a"], Uint8Array.of(1), Symbol("a")]],
])("a part must be %s", (wanted, parts) => {
  for (const part of parts)
    expect(() => encodeKey(["a", part as Part])).toThrow(`at index 1 of a key: wanted ${wanted}`);
});

test("an empty array is a prefix but no key, and a hole is no part", () => {
  expect(encodePrefix([])).toBe("");
  expect(() => encodeKey([])).toThrow("at least one part");
  expect(() => encodeKey(new Array(1))).toThrow("undefined at index 0");
});

test("the shared test vectors hold in both directions", () => {
  const partsOf = (parts) =>
    parts.map((part) => (part.integer ? BigInt(part.integer) : part.date ? new Date(part.date) : part));
  for (const { parts, key } of vectors.keys) {
    expect([encodeKey(partsOf(parts)), encodePrefix(partsOf(parts))]).toEqual([key, `${key}/`]);
    expect(decodeKey(key).map(identityOf)).toEqual(partsOf(parts).map(identityOf));
  }
  const ascending = vectors.ascending.map((parts) => encodeKey(partsOf(parts)));
  expect(ascending.toSorted(byBytes)).toEqual(ascending);
  for (const parts of [...vectors.invalidArrays, "a"]) expect(() => encodeKey(parts)).toThrow(TypeError);
  for (const key of vectors.invalidKeys) expect(() => decodeKey(key)).toThrow("Cannot decode the key");
});

test("decoding returns the parts, with a number for each safe integer", () => {
  eachSeed(300, (prng) => {
    const parts = listOf(prng.int(1, 4), () => randomPart(prng));
    const isSafe = (part: Part) => typeof part === "bigint" && Number.isSafeInteger(Number(part));
    expect(decodeKey(encodeKey(parts))).toEqual(parts.map((part) => (isSafe(part) ? Number(part) : part)));
  });
});

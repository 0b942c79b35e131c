import { expect, test } from "bun:test";
import { bytesOf, type GivenBytes, keepBytes } from "../../../src/client/arguments/given-bytes.ts";
import { toHex } from "../../../src/lib/bytes.ts";

const hexOf = (given: GivenBytes) => toHex(bytesOf(keepBytes("value", given)));

test("text becomes UTF-8, and a buffer or view of any type gives its bytes", () => {
  expect(hexOf("")).toBe("");
  expect(hexOf("ä\u{1f600}\0")).toBe("c3a4f09f988000");
  const { buffer } = Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8);
  expect(hexOf(buffer)).toBe("0102030405060708");
  expect(hexOf(new Uint16Array(buffer))).toBe("0102030405060708");
  expect(hexOf(new Uint16Array(buffer, 2, 2))).toBe("03040506");
  expect(hexOf(new DataView(buffer, 6))).toBe("0708");
  expect(hexOf(new BigInt64Array(buffer))).toBe("0102030405060708");
  expect(hexOf(Buffer.from("abc").subarray(1))).toBe("6263");
  expect(hexOf(new SharedArrayBuffer(2))).toBe("0000");
});

test("the client copies the bytes, so the program may use its buffer again", () => {
  const buffer = Uint8Array.of(1, 2);
  const bytes = bytesOf(keepBytes("key", buffer));
  buffer[0] = 9;
  expect(toHex(bytes)).toBe("0102");
  expect(bytes.buffer.byteLength).toBe(2);
});

test("a key or value that is neither text nor bytes is refused, and the error names its type", () => {
  class Thing {}
  const wrong: [unknown, string][] = [
    [undefined, "undefined"],
    [null, "null"],
    [5, "a number"],
    [5n, "a bigint"],
    [true, "a boolean"],
    [Symbol("s"), "a symbol"],
    [[1, 2], "an object of type Array"],
    [{}, "an object of type Object"],
    [Object.create(null), "an object"],
    [new Thing(), "an object of type Thing"],
    [new String("x"), "an object of type String"],
    [new Blob(["x"]), "an object of type Blob"],
    [() => "x", "an object of type Function"],
    [Promise.resolve("x"), "an object of type Promise"],
  ];
  for (const [given, name] of wrong)
    expect(() => keepBytes("value", given as GivenBytes), name).toThrow(
      new TypeError(
        `Cannot use ${name} as a value: wanted a string, a Uint8Array or another view of an ArrayBuffer, or an ArrayBuffer${/(Array|Object)$/.test(name) ? "; putJson stores an object" : ""}`,
      ),
    );
});

test("text with half of a surrogate pair is refused, so that two keys cannot become one", () => {
  for (const [text, place] of [
    ["k\ud800", 1],
    ["\udc00", 0],
    ["\u{1f600}\ud83d", 2],
    ["a\udc00\ud800b", 1],
  ] as const)
    expect(() => keepBytes("key", text)).toThrow(
      new RegExp(`as a key: it has half .*, at ${place}, which UTF-8`),
    );
});

test("a buffer whose bytes were transferred is refused instead of stored as an empty value", () => {
  const buffer = new ArrayBuffer(4);
  const view = new Uint8Array(buffer);
  structuredClone(buffer, { transfer: [buffer] });
  for (const given of [buffer, view]) expect(() => keepBytes("value", given)).toThrow("it is detached");
});

test("an empty DataView is an empty value", () => {
  expect(hexOf(new DataView(new ArrayBuffer(0)))).toBe("");
});

test("a view beyond the end of its shortened buffer is refused instead of stored as an empty value", () => {
  const buffer = new ArrayBuffer(16, { maxByteLength: 32 });
  const views = [new Uint8Array(buffer, 8, 4), new Float64Array(buffer, 8), new DataView(buffer, 8)];
  const empty = new Uint8Array(buffer, 0, 0);
  buffer.resize(4);
  for (const view of views) expect(() => keepBytes("value", view)).toThrow("its buffer has become shorter");
  expect(hexOf(empty)).toBe("");
});

import { expect, test } from "bun:test";
import { ByteReader, ByteWriter } from "../../../src/lib/codec.ts";

test("text is written as TextEncoder encodes it, also when the buffer must grow", () => {
  for (const text of ["", "a", "grüße😀", "half \ud83d", "é".repeat(200)]) {
    const writer = new ByteWriter(1);
    writer.text(text);
    const reader = new ByteReader(writer.view());
    expect(reader.bytes()).toEqual(new TextEncoder().encode(text));
    expect(reader.remaining).toBe(0);
  }
});

test("a varint keeps the numbers around each power of two", () => {
  const numbers = Array.from({ length: 53 }, (_, bit) => [2 ** bit, 2 ** (bit + 1) - 1]).flat();
  const writer = new ByteWriter(1);
  for (const number of numbers) writer.varint(number);
  const reader = new ByteReader(writer.view());
  expect(numbers.map(() => reader.varint())).toEqual(numbers);
});

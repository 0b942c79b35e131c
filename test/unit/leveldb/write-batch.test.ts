import { expect, test } from "bun:test";
import { WriteBatch } from "../../../src/leveldb/write-batch.ts";
import { toHex, toUtf8 } from "../../../src/lib/bytes.ts";

const [a, b, c] = [toUtf8("a"), toUtf8("b"), toUtf8("c")];

function operationsOf(batch: WriteBatch): object[] {
  const operations: object[] = [];
  batch.iterate({
    put: (key, value) => operations.push({ kind: "put", key, value }),
    delete: (key) => operations.push({ kind: "delete", key }),
  });
  return operations;
}

test("a batch copies keys and values, and has the bytes of the example", () => {
  const [key, value] = [toUtf8("k"), toUtf8("hi")];
  const batch = new WriteBatch();
  batch.put(key, value);
  batch.delete(key);
  key.fill(0);
  value.fill(0);
  expect(toHex(batch.encoded())).toBe("01016b02686900016b");
  expect(operationsOf(WriteBatch.decode(batch.encoded()))).toEqual(operationsOf(batch));
  expect(() => WriteBatch.decode(batch.encoded().subarray(0, 5))).toThrow("ends early");
  expect(() => WriteBatch.decode(Uint8Array.of(2))).toThrow("unknown kind 2");
});

test("an empty batch has no operations", () => {
  expect(new WriteBatch().count).toBe(0);
  expect(operationsOf(new WriteBatch())).toEqual([]);
});

test("operations keep their order", () => {
  const batch = new WriteBatch();
  batch.put(a, b);
  batch.delete(c);
  batch.put(a, c);
  expect(batch.count).toBe(3);
  expect(operationsOf(batch)).toEqual([
    { kind: "put", key: a, value: b },
    { kind: "delete", key: c },
    { kind: "put", key: a, value: c },
  ]);
});

test("append copies the operations of another batch, or of the batch itself", () => {
  const batch = new WriteBatch();
  const other = new WriteBatch();
  batch.append(other);
  expect(batch.count).toBe(0);
  other.put(a, b);
  batch.append(other);
  batch.append(batch);
  expect(operationsOf(batch)).toEqual([...operationsOf(other), ...operationsOf(other)]);
  expect(other.count).toBe(1);
});

test("the approximate size grows with every operation, and clear resets it", () => {
  const batch = new WriteBatch();
  const empty = batch.approximateSize;
  batch.put(a, toUtf8("a long value"));
  const one = batch.approximateSize;
  expect(one).toBeGreaterThanOrEqual(empty + 13);
  batch.delete(b);
  expect(batch.approximateSize).toBeGreaterThan(one);
  batch.clear();
  expect(batch.approximateSize).toBe(empty);
  expect(batch.count).toBe(0);
});

test("a string stands for its UTF-8 bytes, and another type leaves the batch unchanged", () => {
  for (const text of ["", "k", "é€😀".repeat(99), "a\ud800", "\udc00b"]) {
    const batch = new WriteBatch().put(text, text);
    expect(() => batch.put("k", 7 as never)).toThrow("Cannot use the value: it is of the type number");
    expect(() => batch.delete(null as never)).toThrow("Cannot use the key: it is null");
    expect(operationsOf(batch)).toEqual([{ kind: "put", key: toUtf8(text), value: toUtf8(text) }]);
  }
});

import { expect, test } from "bun:test";
import {
  BlockIndex,
  BlockIndexBuilder,
  separatorOf,
  sharedBytesOf,
} from "../../../src/leveldb/run/block-index.ts";
import {
  type Bytes,
  compareBytes,
  equalBytes,
  fromHex,
  fromUtf8,
  toHex,
  toUtf8,
} from "../../../src/lib/bytes.ts";
import { DecodeError } from "../../../src/lib/codec.ts";
import { eachSeed } from "../../support/seed.ts";
import { randomKey } from "./random-keys.ts";

test("a separator is as short as possible", () => {
  const separator = (last: string, first: string) => fromUtf8(separatorOf(toUtf8(last), toUtf8(first)));
  expect(separator("apple", "cherry")).toBe("b");
  expect(separator("apple", "banana")).toBe("aq");
  expect(separator("key1", "key9")).toBe("key2");
  expect(separator("key", "key9")).toBe("key");
  expect(separator("key", "key")).toBe("key");
  expect(separator("key1", "key2")).toBe("key1");
  expect(separator("", "a")).toBe("");
  expect(toHex(separatorOf(fromHex("01ffff")!, fromHex("02")!))).toBe("01ffff");
});

test("a separator is at or after the last key of a block and before the first key of the next one", () => {
  eachSeed(30, (prng) => {
    for (let round = 0; round < 300; round++) {
      const [last, first] = [randomKey(prng), randomKey(prng)].sort(compareBytes) as [Bytes, Bytes];
      const where = `${toHex(last)} ${toHex(first)}`;
      const separator = separatorOf(last, first);
      expect(compareBytes(last, separator), where).toBeLessThanOrEqual(0);
      if (equalBytes(last, first)) expect(separator, where).toEqual(last);
      else expect(compareBytes(separator, first), where).toBeLessThan(0);
      expect(separator.length, where).toBeLessThanOrEqual(last.length);
    }
  });
});

test("the index finds the first block that may contain a key, even if the versions of one key fill several blocks", () => {
  eachSeed(40, (prng, seed) => {
    const keys = Array.from({ length: prng.int(1, 300) }, () => randomKey(prng)).sort(compareBytes);
    const blocks: Bytes[][] = [];
    for (let at = 0; at < keys.length;) {
      const count = prng.int(1, 4);
      blocks.push(keys.slice(at, at + count));
      at += count;
    }
    const builder = new BlockIndexBuilder();
    for (let at = 1; at < blocks.length; at++) builder.add(blocks[at - 1]!.at(-1)!, blocks[at]![0]!);
    const [smallest, largest] = [keys[0]!, keys.at(-1)!];
    const index = new BlockIndex(builder.finish(), sharedBytesOf(smallest, largest));
    expect(index.blocks).toBe(blocks.length);
    for (let round = 0; round < 200; round++) {
      const key = prng.chance(1, 2) ? prng.pick(keys) : randomKey(prng);
      if (compareBytes(key, smallest) < 0 || compareBytes(key, largest) > 0) continue;
      // Every row at or after the key is in this block or a later one, and no such row is in the block before.
      const found = index.blockOf(key);
      const first = blocks.findIndex((block) => compareBytes(block.at(-1)!, key) >= 0);
      const isIn = blocks[first]!.some((other) => equalBytes(other, key));
      const where = `SEED=${seed} ${toHex(key)}`;
      expect(found, where).toBeLessThanOrEqual(first);
      expect(found, where).toBeGreaterThanOrEqual(isIn ? first : first - 1);
    }
  });
});

test("an index that ends early is a DecodeError", () => {
  for (const hex of ["", "000000", "01000000", "0200000001000000"])
    expect(() => new BlockIndex(fromHex(hex)!, 0), hex).toThrow(DecodeError);
  expect(new BlockIndex(fromHex("00000000")!, 0).blocks).toBe(1);
});

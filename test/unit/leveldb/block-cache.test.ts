import { expect, test } from "bun:test";
import { pageBlockBytes } from "../../../src/env/tables/tables.ts";
import { RowBlock, sealBlock } from "../../../src/leveldb/run/block.ts";
import { BlockCache } from "../../../src/leveldb/run/block-cache.ts";
import { eachSeed } from "../../support/seed.ts";

/** A block with one empty row, and padding. */
function blockOf(bytes = 64): RowBlock {
  const block = new Uint8Array(bytes);
  block[bytes - 8] = 1;
  sealBlock(block, bytes - 4, 1, 0);
  return new RowBlock(block);
}

test("a block is found only under its own number, until other blocks replace it", () => {
  eachSeed(10, (prng, seed) => {
    const blocksMax = prng.pick([4, 8, 64, 500]);
    const cache = new BlockCache(blocksMax * pageBlockBytes);
    const added = new Map<string, RowBlock>();
    let found = 0;
    for (let step = 0; step < 3000; step++) {
      const [file, number] = [prng.int(1, 8), prng.pick([prng.int(0, 50), 2 ** 24 - 1 - prng.int(0, 3)])];
      const name = `${file} ${number}`;
      const block = cache.get(file, number);
      if (block !== undefined) {
        found++;
        expect(block, `SEED=${seed}`).toBe(added.get(name)!);
        continue;
      }
      const fresh = blockOf();
      added.set(name, fresh);
      cache.add(file, number, fresh);
      expect(cache.get(file, number)).toBe(fresh);
      expect(cache.bytes).toBeLessThanOrEqual(blocksMax * pageBlockBytes);
    }
    expect(found).toBeGreaterThan(0);
  });
});

test("a newer block stays longer than an older one", () => {
  const cache = new BlockCache(4 * pageBlockBytes);
  const blocks = Array.from({ length: 6 }, () => blockOf());
  for (const [number, block] of blocks.entries()) cache.add(1, number, block);
  expect(blocks.map((_, number) => cache.get(1, number))).toEqual([undefined, undefined, ...blocks.slice(2)]);
  expect(cache.bytes).toBe(4 * pageBlockBytes);
});

test("a block larger than a page is not kept, and a cache without room keeps nothing", () => {
  const cache = new BlockCache(100 * pageBlockBytes);
  cache.add(1, 0, blockOf(pageBlockBytes + 1));
  expect(cache.get(1, 0)).toBeUndefined();
  expect(cache.bytes).toBe(0);
  const none = new BlockCache(0);
  none.add(1, 0, blockOf());
  expect([none.get(1, 0), none.bytes]).toEqual([undefined, 0]);
});

test("a full cache admits few blocks, into the pages of evicted blocks that no reader has kept", () => {
  const cache = new BlockCache(4 * pageBlockBytes);
  const pages: Uint8Array[] = [];
  for (let block = 0; block < 100; block++) {
    const page = cache.admit(1, block);
    if (page === undefined) continue;
    pages.push(page);
    cache.add(1, block, blockOf(), page);
    expect(block === 1 ? cache.get(1, block) : cache.borrow(1, block)).toBeDefined();
  }
  expect(pages.map((page) => pages.indexOf(page))).toEqual([0, 1, 2, 3, 0, 5, 2]);
});

test("the blocks of a file with a very high number are told apart", () => {
  const [cache, file, block] = [new BlockCache(4 * pageBlockBytes), 2 ** 31, blockOf()];
  cache.add(file, 0, block);
  expect([cache.get(file, 0), cache.get(file, 1)]).toEqual([block, undefined]);
});

// Goal: an incremental backup that is larger than the memory for it is written and read in parts, with the same checks.

import { afterAll, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import {
  decodeIncrement,
  decodeIncrementParts,
  encodeIncrement,
} from "../../../src/backup/chain/increment.ts";
import { currentMemoryLimit } from "../../../src/env/memory-limit.ts";
import { newKeyFile, noKeys, readKeyFile } from "../../../src/env/storage/backup-keys.ts";
import { BlockSpool } from "../../../src/env/storage/block-spool.ts";
import { DirectoryStorage } from "../../../src/env/storage/directory-storage.ts";
import { EncryptedStorage } from "../../../src/env/storage/encrypted-storage.ts";
import { cleanUp, temporaryDirectory } from "../../support/state/directories.ts";

afterAll(cleanUp);

const links = { chain: "ab".repeat(32), previous: "cd".repeat(32), number: 1, after: 1, revision: 2 };
const head = { ...links, stamp: 1, timeMs: 2, index: 3, term: 4, level: 7, clockMs: 5 };
const blocks = [1, 300_000, 127, 128, 700_000].map((bytes) => new Uint8Array(randomBytes(bytes)));

async function stored(isEncrypted: boolean) {
  const [directory, keyPath] = [temporaryDirectory(), `${temporaryDirectory()}/key`];
  writeFileSync(keyPath, (await newKeyFile()).text);
  const keys = isEncrypted ? await readKeyFile(keyPath) : noKeys;
  const storage = new EncryptedStorage(new DirectoryStorage(directory), keys, undefined, () => {});
  const { checksum, ...content } = encodeIncrement(head, () => blocks);
  const bytes = await storage.write("file", content);
  const flipByte = (): void => {
    const file = readFileSync(`${directory}/file`);
    file[500_000] ^= 1;
    writeFileSync(`${directory}/file`, file);
  };
  return { storage, checksum, bytes, path: `${directory}/file`, flipByte };
}

test.each([false, true])(
  "a file has the same content whole and in parts (encrypted: %p)",
  async (isEncrypted) => {
    const { storage, checksum, bytes, path } = await stored(isEncrypted);
    expect(readFileSync(path).length).toBe(bytes);
    expect(decodeIncrement(await storage.read("file", bytes))).toEqual({ ...head, checksum, blocks });
    const found = await decodeIncrementParts(await storage.read("file", bytes - 1));
    expect({ ...found, blocks: await Array.fromAsync(found.blocks) }).toEqual({ ...head, checksum, blocks });
  },
);

test.each([
  [false, "its checksum fails", "it has changed while it was read"],
  [true, "it was changed or cut short", "it was changed or cut short"],
])(
  "a changed byte is found in the first read, and in the second (encrypted: %p)",
  async (isEncrypted, first, second) => {
    const { storage, flipByte } = await stored(isEncrypted);
    const found = await decodeIncrementParts(await storage.read("file", 1_000));
    flipByte();
    await expect(decodeIncrementParts(await storage.read("file", 1_000))).rejects.toThrow(first);
    await expect(Array.fromAsync(found.blocks)).rejects.toThrow(second);
  },
);

test("a spool without disk space takes at most an eighth of the memory", async () => {
  using spool = new BlockSpool(temporaryDirectory(), { memoryBytes: 1, diskBytes: 0 });
  const block = new Uint8Array(2 ** 20);
  for (let count = Math.floor(currentMemoryLimit() / 8 / block.length); count > 0; count--)
    await spool.add(1, block);
  await expect(spool.add(1, block)).rejects.toThrow(/the spool is full.*free space in the data directory/);
});

test("a block on its way to the disk outlasts the removal of the only other list", async () => {
  using spool = new BlockSpool(temporaryDirectory(), { memoryBytes: 4096, diskBytes: 2 ** 24 });
  await spool.add(1, blocks[0]);
  const added = spool.add(2, blocks[1]);
  spool.remove(1);
  await added;
  await spool.add(2, blocks[4]);
  expect([...spool.read([2])]).toEqual([blocks[1], blocks[4]]);
});

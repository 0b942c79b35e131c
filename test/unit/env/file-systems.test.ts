import { expect, test } from "bun:test";
import { spaceIn } from "../../../src/env/disk/file-systems.ts";

const [ext4, ceph, fuse] = [0xef53, 0x00c36400, 0x65735546];

test.each([
  [ext4, 1000, 3, true],
  [ext4, 1000, 900, false],
  [ext4, 0, 0, false],
  [ext4, 1000, -1, false],
  [ceph, 1000, 0, false],
  [fuse, 1000, 0, false],
])(
  "a file system of type %i with %i inodes, %i of them free, lacks inodes: %p",
  (type, files, ffree, lacks) => {
    const system = { type, files, ffree, bsize: 4096, blocks: 1000, bfree: 500, bavail: 500 };
    expect(spaceIn(system).lacksInodes).toBe(lacks);
  },
);

test.each([
  [
    "root on ext4 may use the reserved blocks, less 16 MiB",
    ext4,
    true,
    5_000_000,
    250_000,
    0,
    250_000 - 4096,
  ],
  ["on a small ext4, less a fortieth", ext4, true, 40_000, 3_000, 200, 1_800],
  ["an ext4 without reserved blocks has none for root", ext4, true, 40_000, 3_000, 2_200, 0],
  ["another user has none", ext4, false, 5_000_000, 250_000, 0, 0],
  ["other file systems have none", fuse, true, 5_000_000, 250_000, 0, 0],
])("%s", (_, type, isRoot, blocks, bfree, bavail, rootBlocks) => {
  expect(spaceIn({ type, files: 0, ffree: 0, bsize: 4096, blocks, bfree, bavail }, isRoot)).toMatchObject({
    freeBytes: 4096 * (bavail + rootBlocks),
    rootBytes: 4096 * rootBlocks,
  });
});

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

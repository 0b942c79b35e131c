import { expect, test } from "bun:test";
import { toHex } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { readU32 } from "../../../src/lib/codec.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import {
  aloneIdentity,
  type DirectoryIdentity,
  type Identity,
  isStarted,
  readIdentity,
  unstartedIdentity,
  writeIdentity,
} from "../../../src/replica/datadir/identity.ts";
import { membersOf } from "../../../src/replica/members/members.ts";
import { MemoryDisk, PowerCut } from "../../support/simulated/memory-disk.ts";

const nodeId = "1122334455667788" as NodeId;
const formed: Identity = {
  state: "formed",
  place: 1,
  nodeId,
  clusterId: "00000000000000c1",
  members: membersOf(
    [
      { nodeId: "0000000000000001" as NodeId, address: "a:1", role: "voter" },
      { nodeId, address: "b:2", role: "voter" },
    ],
    [],
  ),
  origin: undefined,
};

function diskWith(identity: DirectoryIdentity): MemoryDisk {
  const disk = new MemoryDisk();
  disk.createFolder("data");
  disk.syncFolder(".");
  writeIdentity(disk, "data", identity);
  return disk;
}

function failure(disk: MemoryDisk): KvraftError {
  try {
    readIdentity(disk, "data");
  } catch (error) {
    if (error instanceof KvraftError) return error;
    throw error;
  }
  throw new Error("it was read");
}

test("an identity has the bytes of its grammar, and can be read back", () => {
  const disk = diskWith(aloneIdentity(2, nodeId));
  const bytes = disk.read("data/identity")!;
  expect(toHex(bytes.subarray(0, -4))).toBe(
    `4b564944${"05"}${"01"}${"02"}1122334455667788${"00".repeat(8)}04000000`,
  );
  expect(readIdentity(disk, "data")).toEqual(aloneIdentity(2, nodeId));
  for (const state of ["alone", "forming", "formed", "joined"] as const)
    expect(readIdentity(diskWith({ ...formed, state }), "data")).toEqual({ ...formed, state });
  expect(readIdentity(new MemoryDisk(), "data")).toBeUndefined();
});

test("a directory prepared from a backup has an origin and no id, like the example of the grammar", () => {
  const origin = { checksum: "a1b2", servers: "a:1 b:1", level: 1 };
  const prepared = unstartedIdentity("prepared", 1, origin);
  const disk = diskWith(prepared);
  expect(toHex(disk.read("data/identity")!.subarray(0, -4))).toBe(
    `4b564944${"05"}${"06"}${"01"}${"00".repeat(16)}040000${"01"}0461316232${"07"}613a3120623a31${"0100"}`,
  );
  expect(readIdentity(disk, "data")).toEqual(prepared);
  for (const state of ["alone", "forming", "formed"] as const)
    expect(readIdentity(diskWith({ ...formed, state, origin }), "data")).toEqual({
      ...formed,
      state,
      origin,
    });
  expect(isStarted(prepared)).toBe(false);
});

test("an identity with a flipped bit or a missing part is refused with its path", () => {
  const disk = diskWith(formed);
  const bytes = disk.read("data/identity")!;
  for (let bit = 0; bit < bytes.length * 8; bit++) {
    const flipped = bytes.slice();
    flipped[bit >> 3]! ^= 1 << (bit & 7);
    disk.damage("data/identity", flipped);
    const error = failure(disk);
    expect(error.code).toBe("CORRUPTION");
    expect(error.message).toContain('"data');
  }
  for (let length = 0; length < bytes.length; length++) {
    disk.damage("data/identity", bytes.subarray(0, length));
    expect(failure(disk).code).toBe("CORRUPTION");
  }
});

test("an identity of a newer format is refused with that reason", () => {
  const disk = diskWith(formed);
  const bytes = disk.read("data/identity")!;
  bytes[4] = 9;
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(
    bytes.length - 4,
    crc32(bytes.subarray(0, -4), readU32(bytes, 0)),
    true,
  );
  disk.damage("data/identity", bytes);
  expect(failure(disk)).toMatchObject({
    code: "FORMAT",
    message: 'Cannot use "data": its identity has format 9, this build knows 5; use the build that wrote it',
  });
});

test("after a crash at any step of a replacement the old or the new identity is there", () => {
  const seen = new Set<string>();
  for (let cutAt = 1; ; cutAt++) {
    const disk = diskWith(aloneIdentity(1, nodeId));
    disk.cutAt = disk.steps + cutAt;
    let isDone = true;
    try {
      writeIdentity(disk, "data", formed);
    } catch (error) {
      if (!(error instanceof PowerCut)) throw error;
      isDone = false;
    }
    for (const image of disk.images()) {
      const found = readIdentity(image, "data")!;
      if (isDone) expect(found).toEqual(formed);
      else expect<DirectoryIdentity[]>([aloneIdentity(1, nodeId), formed]).toContainEqual(found);
      seen.add(found.state);
    }
    if (isDone) break;
  }
  expect([...seen].sort()).toEqual(["alone", "formed"]);
});

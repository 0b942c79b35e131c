import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import type { Disk } from "../../../src/env/disk/disk.ts";
import { KvraftError } from "../../../src/lib/error.ts";
import type { NodeId } from "../../../src/raft/types.ts";
import { BootList } from "../../../src/replica/boots/boot-list.ts";
import { BootStore } from "../../../src/replica/boots/boot-store.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";

const disk = new BunDisk();
const root = mkdtempSync(join(tmpdir(), "kvraft-boots-"));
afterAll(() => rmSync(root, { recursive: true }));

const idOf = (number: number) => number.toString(16).padStart(16, "0");

function newDirectory(): string {
  return mkdtempSync(join(root, "directory-"));
}

function start(directory: string, number: number): BootList {
  const list = BootList.begin(disk, directory, idOf(number));
  list.close();
  return list;
}

test("a list holds each boot at its place, and no other boot", () => {
  const directory = newDirectory();
  expect(() => BootList.begin(disk, directory, idOf(1))).toThrow("is missing");
  BootList.create(disk, directory);
  for (const number of [1, 2, 3]) expect(start(directory, number).boot).toEqual({ number, id: idOf(number) });
  BootList.create(disk, directory);
  const list = BootList.begin(disk, directory, idOf(4));
  for (const number of [1, 2, 3, 4]) expect(list.holds({ number, id: idOf(number) })).toBe(true);
  expect(list.holds({ number: 2, id: idOf(3) })).toBe(false);
  for (const number of [0, 5, 2 ** 50]) expect(list.holds({ number, id: idOf(number) })).toBe(false);
  list.close();
});

test("half a boot after a crash is overwritten, and earlier corruption is reported", () => {
  const directory = newDirectory();
  BootList.create(disk, directory);
  for (const number of [1, 2]) start(directory, number);
  const path = join(directory, "boots");
  const whole = readFileSync(path);
  writeFileSync(path, whole.subarray(0, whole.length - 5));
  expect(start(directory, 7).boot).toEqual({ number: 2, id: idOf(7) });
  const wrong = Buffer.from(whole);
  for (const at of [20, 30]) wrong[at]! ^= 1;
  writeFileSync(path, wrong);
  expect(() => BootList.begin(disk, directory, idOf(8))).toThrow("start 1 is corrupt");
});

test("after many failed syncs a power cut can corrupt at most one boot", () => {
  const full = new MemoryDisk();
  full.createFolder("data");
  BootList.create(full, "data");
  BootList.begin(full, "data", idOf(1)).close();
  full.beforeStep = (action) => {
    if (action.startsWith("sync")) throw new Error("no space is left");
  };
  for (const number of [2, 3, 4])
    expect(() => BootList.begin(full, "data", idOf(number))).toThrow("no space");
  expect(full.read("data/boots")!.length).toBeLessThanOrEqual(16 + 2 * 12);
  full.beforeStep = undefined;
  expect(BootList.begin(full, "data", idOf(5)).holds({ number: 1, id: idOf(1) })).toBe(true);
});

const nodeId = "00000000000000aa" as NodeId;
const boot = { number: 3, id: idOf(3) };

async function remember(directory: string, term: number): Promise<void> {
  const memory = BootStore.open(disk, directory, (error) => {
    throw error;
  });
  await new Promise<void>((resolve) => memory.admit(nodeId, boot, () => true, resolve));
  expect(memory.noteTerm(nodeId, term)).toBe(false);
  await new Promise<void>((resolve) => memory.whenDurable(resolve));
  expect(memory.noteTerm(nodeId, term)).toBe(true);
  memory.close();
}

test("the memory of boots survives a torn write of either slot", async () => {
  const directory = newDirectory();
  expect(() => BootStore.check(disk, directory)).toThrow("is missing");
  BootStore.create(disk, directory);
  for (const term of [5, 6]) await remember(directory, term);
  const path = join(directory, "admitted");
  const bytes = readFileSync(path);
  const terms: (number | undefined)[] = [];
  for (const slot of [0, 1]) {
    const torn = Buffer.from(bytes);
    torn[slot * 8192 + 30]! ^= 1;
    writeFileSync(path, torn);
    const known = BootStore.check(disk, directory).nodes.get(nodeId);
    expect(known?.boot).toEqual(boot);
    terms.push(known?.term);
  }
  // One slot is corrupt. The other one holds the last write or the one before it.
  expect(terms.toSorted()).toEqual([5, 6]);
  writeFileSync(path, Buffer.alloc(2 * 8192));
  expect(() => BootStore.check(disk, directory)).toThrow("both of its slots are corrupt");
});

/** Returns a disk whose durable writes finish when the test says so. */
function heldDisk(): { readonly held: Disk; readonly writes: (() => void)[] } {
  const writes: (() => void)[] = [];
  const held = {
    read: (path: string) => disk.read(path),
    open(path: string) {
      const file = disk.open(path, "write");
      return {
        writeDurably(offset: number, bytes: Uint8Array<ArrayBuffer>, done: (error?: Error) => void) {
          writes.push(() => {
            file.write(offset, bytes);
            done();
          });
        },
        close: () => file.close(),
      };
    },
  };
  return { held: held as unknown as Disk, writes };
}

test("an admission and a term take effect only when they are durable, also if noted during a write", () => {
  const directory = newDirectory();
  BootStore.create(disk, directory);
  const { held, writes } = heldDisk();
  const memory = BootStore.open(held, directory, (error) => {
    throw error;
  });
  const ran: string[] = [];
  const onDisk = () => BootStore.check(disk, directory).nodes.get(nodeId);
  memory.admit(
    nodeId,
    boot,
    () => true,
    () => ran.push(`admitted ${onDisk()?.boot?.number}`),
  );
  expect(memory.noteTerm(nodeId, 7)).toBe(false);
  memory.whenDurable(() => ran.push(`term ${onDisk()?.term}`));
  expect([ran, writes.length]).toEqual([[], 1]);
  writes[0]!();
  // The term was noted after the first write had begun, so that write does not contain it.
  expect(ran).toEqual(["admitted 3"]);
  expect(memory.noteTerm(nodeId, 7)).toBe(false);
  expect(writes.length).toBe(2);
  writes[1]!();
  expect(ran).toEqual(["admitted 3", "term 7"]);
  expect(memory.noteTerm(nodeId, 7)).toBe(true);
  memory.noteIndex(nodeId, 40);
  memory.whenDurable(() => ran.push("nothing waits for an index"));
  expect(ran.at(-1)).toBe("nothing waits for an index");
  memory.close();
});

test("a write that finds no space is repeated in the same slot, and its admission waits for that", () => {
  const directory = newDirectory();
  BootStore.create(disk, directory);
  const writes = [];
  const open = (path, mode) =>
    Object.assign(disk.open(path, mode), {
      writeDurably: (offset, _, done) => writes.push({ offset, done }),
    });
  const held = Object.assign(Object.create(disk), { open, read: (path) => disk.read(path) });
  const events = [];
  const memory = BootStore.open(held, directory, () => events.push("failed"));
  memory.admit(
    nodeId,
    boot,
    () => true,
    () => events.push("admitted"),
  );
  writes[0].done(new KvraftError("NO_SPACE", "the disk is full"));
  expect(events).toEqual([]);
  memory.flush();
  expect(writes[1].offset).toBe(writes[0].offset);
  writes[1].done();
  expect(events).toEqual(["admitted"]);
  memory.close();
});

test("each write and an orderly stop store how far the log goes, and the number never falls", async () => {
  const directory = newDirectory();
  BootStore.create(disk, directory);
  const open = () =>
    BootStore.open(disk, directory, (error) => {
      throw error;
    });
  const stored = () => BootStore.check(disk, directory).logBatch;
  let lastBatch = 5;
  const memory = open();
  memory.followLog(() => lastBatch);
  await new Promise<void>((resolve) => memory.admit(nodeId, boot, () => true, resolve));
  expect(stored()).toBe(5);
  lastBatch = 9;
  memory.flush();
  while (stored() !== 9) await Bun.sleep(1);
  lastBatch = 12;
  // The orderly end writes nothing while another write is under way. That write may not have reported its end yet.
  for (let tries = 0; tries < 1000 && stored() !== 12; tries++) {
    memory.writeEnd();
    await Bun.sleep(1);
  }
  expect(stored()).toBe(12);
  memory.close();
  const again = open();
  expect(again.logBatch).toBe(12);
  again.followLog(() => 3);
  await new Promise<void>((resolve) => again.admit(nodeId, { number: 4, id: idOf(4) }, () => true, resolve));
  again.writeEnd();
  again.close();
  expect(stored()).toBe(12);
});

test("a file of version 1 can be read, and says nothing about the log", () => {
  const directory = newDirectory();
  BootStore.create(disk, directory);
  const path = join(directory, "admitted");
  const bytes = readFileSync(path);
  const slot = Buffer.alloc(8192);
  slot.writeUInt32LE(0x4441_564b, 0);
  slot[8] = 1;
  // The slot has the write number 7 and no node.
  slot[9] = 7;
  slot.writeUInt32LE(Bun.hash.crc32(slot.subarray(8), 0x4441_564b), 4);
  writeFileSync(path, Buffer.concat([bytes.subarray(0, 8192), slot]));
  expect(BootStore.check(disk, directory)).toEqual({ write: 7, logBatch: 0, nodes: new Map() });
  slot[8] = 3;
  slot.writeUInt32LE(Bun.hash.crc32(slot.subarray(8), 0x4441_564b), 4);
  writeFileSync(path, Buffer.concat([bytes.subarray(0, 8192), slot]));
  expect(() => BootStore.check(disk, directory)).toThrow("format 3");
});

/** The check of a store that is not open: a whole store has no findings, and every corruption is a finding. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { SqliteTables } from "../../../src/env/tables/sqlite-tables.ts";
import { type CheckEnv, checkStore, type StoreCheck } from "../../../src/leveldb/check/check-store.ts";
import { runName, runPath } from "../../../src/leveldb/directory-names.ts";
import {
  emptyManifest,
  filesOf,
  type Manifest,
  readManifest,
  writeManifest,
} from "../../../src/leveldb/manifest.ts";
import { checksumBytes, sealBlock } from "../../../src/leveldb/run/block.ts";
import { decodeFooter, encodeFooter, metaBlocks } from "../../../src/leveldb/run/table-footer.ts";
import { TableWriter } from "../../../src/leveldb/run/table-writer.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { concatBytes, fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import type { Finding } from "../../../src/lib/examination.ts";
import { MemoryDisk } from "../../support/simulated/memory-disk.ts";
import { MemoryTables } from "../../support/simulated/memory-tables.ts";
import { MemoryWorkers } from "../../support/simulated/memory-workers.ts";
import { addRow, put, putBytes } from "./rows.ts";
import { directory, TextStore } from "./text-store.ts";

const root = mkdtempSync(join(tmpdir(), "kvraft-check-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

function check(env: CheckEnv, at = directory): StoreCheck {
  const steps = checkStore(env, at);
  let before = 0;
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) return step.value;
    const { done, total } = step.value;
    expect(done).toBeGreaterThanOrEqual(before);
    expect(done).toBeLessThanOrEqual(total);
    before = done;
  }
}

/** A finding in short form. */
function brief({ file, block, lastBlock, key, found }: Finding): string {
  const place = [block, lastBlock, key].filter((part) => part !== undefined).join(" ");
  return `${file.slice(file.lastIndexOf("/") + 1)} ${place}: ${found}`;
}

function briefly(env: CheckEnv, at = directory): string[] {
  return check(env, at).findings.map(brief);
}

/** A closed store: several runs with several blocks, deletions, old versions and keys of many lengths. */
function filledStore(): TextStore {
  const db = new TextStore({ runsMax: 4, tableBytesMax: 20_000, versioned: { start: new Uint8Array(0) } });
  for (let flush = 0; flush < 3; flush++) {
    for (let at = 0; at < 300; at++)
      db.put(`key ${(at * 7919) % 500} ${"y".repeat(at % 40)}`, "v".repeat(at % 90));
    db.put("twice", "1");
    db.put("twice", "2");
    for (let at = 0; at < 50; at++) db.delete(`key ${at}`);
    db.put("large", "x".repeat(30_000));
    db.flushOnly();
  }
  db.store.close();
  return db;
}

describe("a whole store", () => {
  test("has no findings, and the summary agrees with MANIFEST", () => {
    const db = filledStore();
    const manifest = readManifest(db.disk, directory);
    const files = filesOf(manifest);
    expect(files.length).toBeGreaterThan(3);
    const { findings, leftovers, strangers, store } = check(db);
    expect({ findings, leftovers, strangers }).toEqual({ findings: [], leftovers: [], strangers: [] });
    expect(store).toEqual({
      sequence: manifest.sequence,
      applied: { index: 3, term: 1 },
      logStart: { index: 0, term: 0 },
      runs: 3,
      files: files.length,
      rows: files.reduce((sum, file) => sum + file.rows, 0),
      bytes: files.reduce((sum, file) => sum + file.bytes, 0),
      merges: 0,
    });
    expect(db.tables.openCount).toBe(0);
  });

  test("is whole after each step of its merges", () => {
    const db = new TextStore({ runsMax: 2, tableBytesMax: 5000, memtableBytesMax: 20_000 });
    let merging = 0;
    for (let flush = 0; flush < 12; flush++) {
      for (let at = 0; at < 150; at++) db.put(`key ${(at * 31 + flush * 17) % 400}`, "v".repeat(60));
      for (let at = 0; at < 20; at++) db.delete(`key ${at + flush}`);
      db.flushOnly();
      for (let step = 0; step < 40 && db.workers.step(); step++) {
        const { findings, store } = check(db);
        expect(findings.map(brief)).toEqual([]);
        if (store!.merges > 0) merging++;
      }
    }
    expect(merging).toBeGreaterThan(3);
    db.store.close();
  });

  test("that is new is empty, and a directory without a store has no summary", () => {
    const db = new TextStore();
    db.store.close();
    expect(check(db)).toMatchObject({
      findings: [],
      store: { files: 0, rows: 0, applied: { index: 0, term: 0 } },
    });
    expect(check(db, "data/none")).toEqual({ findings: [], leftovers: [], strangers: [], store: undefined });
  });

  test("may have leftovers and unknown files, which are listed and stay", () => {
    const db = filledStore();
    for (const name of ["000999.run", "MANIFEST.new", "notes.txt"])
      db.disk.open(`${directory}/${name}`, "create");
    const steps = db.disk.steps;
    const { findings, leftovers, strangers } = check(db);
    expect(findings).toEqual([]);
    expect(leftovers).toEqual([`${directory}/000999.run`, `${directory}/MANIFEST.new`]);
    expect(strangers).toEqual([`${directory}/notes.txt`]);
    expect(db.disk.steps).toBe(steps);
  });
});

describe("every flipped bit", () => {
  test("in MANIFEST is a finding", () => {
    const db = filledStore();
    const path = `${directory}/MANIFEST`;
    const whole = db.disk.read(path)!;
    for (let offset = 0; offset < whole.length; offset++) {
      const bytes = whole.slice();
      bytes[offset]! ^= 1 << (offset & 7);
      db.disk.damage(path, bytes);
      const { findings, store } = check(db);
      expect([store, ...findings.map(({ code, file }) => `${code} ${file}`)]).toEqual([
        undefined,
        `CORRUPTION ${path}`,
      ]);
    }
  });

  test("in a file of blocks is a finding that names the file", () => {
    const db = new TextStore();
    for (let at = 0; at < 60; at++) db.put(`key ${at}`, "v".repeat(150));
    db.flushOnly();
    db.store.close();
    const path = `${directory}/000001.run`;
    const whole = db.disk.read(path)!;
    const blocks = filesOf(readManifest(db.disk, directory))[0]!.blocks;
    expect(blocks).toBeGreaterThan(metaBlocks + 1);
    for (let offset = 0; offset < whole.length; offset += 3) {
      const bytes = whole.slice();
      bytes[offset]! ^= 1 << (offset & 7);
      db.disk.damage(path, bytes);
      const { findings } = check(db);
      expect(findings.length, `byte ${offset}`).toBeGreaterThan(0);
      for (const { file, code } of findings) expect([file, code]).toEqual([path, "CORRUPTION"]);
    }
  });

  test("in an SQLite file is a finding, or changes nothing that a read returns", () => {
    const disk = new UnsyncedDisk();
    const tables = new SqliteTables();
    const env = { disk, tables, workers: new MemoryWorkers({ disk, tables }) };
    const at = join(root, "flips");
    const value = "v".repeat(300);
    const content = Array.from({ length: 40 }, (_, place) => `key ${place + 10}=${value}`);
    const store = Store.open(env, at, { createIfMissing: true });
    for (const pair of content) store.put(toUtf8(pair.split("=")[0]!), toUtf8(value));
    store.flush({ index: 1, term: 1 });
    store.close();
    const names = readdirSync(at).sort();
    const path = join(at, "000001.run");
    const whole = readFileSync(path);
    let harmless = 0;
    let found = 0;
    // Every byte of SQLite's header, and then a part of the bytes whose distance covers every place of a page in the
    // end.
    for (let offset = 0; offset < whole.length; offset += offset < 120 ? 1 : 13) {
      const bytes = Buffer.from(whole);
      bytes[offset]! ^= 1 << (offset & 7);
      writeFileSync(path, bytes);
      if (check(env, at).findings.length > 0) found++;
      else {
        harmless++;
        expect(contentOf(env, at), `byte ${offset}`).toEqual(content);
      }
    }
    writeFileSync(path, whole);
    expect(briefly(env, at)).toEqual([]);
    expect(found).toBeGreaterThan(harmless);
    expect(readdirSync(at).sort()).toEqual(names);
  });
});

/** A plain disk, for tests without a power cut. */
class UnsyncedDisk extends BunDisk {
  override syncFolder(): void {}
}

function contentOf(env: Parameters<typeof Store.open>[0], at: string): string[] {
  const store = Store.open(env, at);
  try {
    const found: string[] = [];
    const iterator = store.newIterator();
    for (iterator.seekToFirst(); iterator.valid(); iterator.next()) {
      expect(store.get(iterator.key())).toEqual(iterator.value());
      found.push(`${fromUtf8(iterator.key())}=${fromUtf8(iterator.value())}`);
    }
    iterator.close();
    return found;
  } finally {
    store.close();
  }
}

describe("several damages", () => {
  test("in several files are all found, and adjacent corrupt blocks are one finding", () => {
    const db = filledStore();
    const files = filesOf(readManifest(db.disk, directory)).toSorted((a, b) => a.number - b.number);
    const [first, second, third, fourth] = files.map(({ number }) => runPath(directory, number));
    const blocks = blocksOf(db, first!);
    for (const at of [1, 2, blocks.length - 2]) blocks[at]![9]! ^= 0x10;
    rewrite(db, first!, blocks);
    db.disk.remove(second!);
    db.disk.damage(third!, db.disk.read(third!)!.slice(0, -1));
    db.disk.damage(fourth!, new Uint8Array(0));
    const found = briefly(db).toSorted();
    expect(found.filter((line) => line.startsWith("000001"))).toEqual([
      `000001.run 1 2: the checksum does not match`,
      `000001.run ${blocks.length - 2}: the checksum does not match`,
    ]);
    const [, missing, cut, empty] = files.map(({ number }) => runName(number));
    expect(found).toContain(`${missing} : no such file`);
    expect(found).toContain(`${cut} : ${files[2]!.bytes - 1} bytes`);
    expect(found).toContain(`${empty} : 0 bytes`);
  });

  test("a missing MANIFEST beside runs is a finding", () => {
    const db = filledStore();
    db.disk.remove(`${directory}/MANIFEST`);
    const { findings, leftovers, store } = check(db);
    expect(findings.map(brief)).toEqual(["MANIFEST : no such file"]);
    expect({ leftovers, store }).toEqual({ leftovers: [], store: undefined });
  });

  test("a MANIFEST of another format is FORMAT, not corrupt", () => {
    const db = filledStore();
    const path = `${directory}/MANIFEST`;
    const bytes = db.disk.read(path)!;
    // Changes the format, and computes the checksum of magic, format, length and body again.
    bytes[8] = 99;
    const checksum = crc32(bytes.subarray(18), crc32(bytes.subarray(0, 14), 0x6d616e66));
    new DataView(bytes.buffer, bytes.byteOffset).setUint32(14, checksum, true);
    db.disk.damage(path, bytes);
    const [finding, ...others] = check(db).findings;
    expect(others).toEqual([]);
    expect(finding).toMatchObject({ code: "FORMAT", file: path });
    expect(finding!.found).toContain("it has format 99");
  });
});

/** The blocks of a file of `MemoryTables`. */
function blocksOf(db: TextStore, path: string): Uint8Array[] {
  const number = Number(path.slice(-10, -4));
  const { blocks } = filesOf(readManifest(db.disk, directory)).find((file) => file.number === number)!;
  const table = db.tables.open(path);
  const found = Array.from({ length: blocks }, (_, at) => table.block(at));
  table.close();
  return found;
}

function rewrite(db: { disk: MemoryDisk; tables: MemoryTables }, path: string, blocks: Uint8Array[]): void {
  const builder = db.tables.begin(path);
  for (const block of blocks) builder.add(block);
  builder.finish();
}

// In the following tests all checksums are right, as after a fault of a program.

/** Builds a store with one file from the rows that `make` adds, and then changes the file. */
function forged(options: {
  readonly add: (writer: TableWriter) => void;
  readonly blocks?: (blocks: Uint8Array[]) => void;
  readonly manifest?: (manifest: Manifest) => Manifest;
}): string[] {
  const disk = new MemoryDisk();
  const tables = new MemoryTables(disk);
  disk.createFolder(directory);
  const path = `${directory}/000001.run`;
  const writer = new TableWriter(1, tables.begin(path));
  options.add(writer);
  const { sample, ...made } = writer.finish();
  const table = tables.open(path);
  const blocks = Array.from({ length: made.blocks }, (_, at) => table.block(at));
  options.blocks?.(blocks);
  rewrite({ disk, tables }, path, blocks);
  const last = blocks.at(-1)!;
  const checksum = new DataView(last.buffer, last.byteOffset).getUint32(last.length - checksumBytes, true);
  const file = { ...made, checksum, bytes: disk.read(path)!.length };
  const manifest: Manifest = {
    ...emptyManifest,
    sequence: 100,
    nextNumber: 3,
    runs: [{ id: 2, parts: [{ file, from: undefined }] }],
  };
  writeManifest(disk, directory, options.manifest?.(manifest) ?? manifest);
  return briefly({ disk, tables });
}

function manyRows(writer: TableWriter): void {
  for (let at = 10; at < 60; at++)
    addRow(writer, putBytes(toUtf8(`key ${at}`), at, { value: new Uint8Array(300) }));
}

function reseal(blocks: Uint8Array[], at: number, payload: Uint8Array): void {
  const bytes = concatBytes([payload, new Uint8Array(checksumBytes)]);
  sealBlock(bytes, payload.length, 1, at);
  blocks[at] = bytes;
}

describe("contradictions that no store would write", () => {
  test("a file that was built for this test and not changed is whole", () => {
    expect(forged({ add: manyRows })).toEqual([]);
  });

  test("a filter without some keys, and an index with keys in the wrong block", () => {
    const emptyFilter = forged({
      add: manyRows,
      blocks: (blocks) => {
        const at = blocks.length - 3;
        reseal(blocks, at, new Uint8Array(blocks[at]!.length - checksumBytes));
      },
    });
    expect(emptyFilter).toEqual([
      '000001.run 0 "key 10": a key that is missing in the filter, the first of 50',
      expect.stringContaining("over all blocks"),
    ]);
    const shifted = forged({
      add: manyRows,
      blocks: (blocks) => {
        const at = blocks.length - 2;
        const payload = blocks[at]!.slice(0, -checksumBytes);
        payload[payload.length - 1]!--;
        reseal(blocks, at, payload);
      },
    });
    expect(shifted[0]).toMatch(/^000001.run \d+ "key \d+": a key that the index places in another block/);
  });

  test("a footer that contradicts the rows", () => {
    const found = forged({
      add: manyRows,
      blocks: (blocks) => {
        const at = blocks.length - 1;
        const footer = decodeFooter(blocks[at]!.slice(0, -checksumBytes));
        reseal(blocks, at, encodeFooter({ ...footer, keys: 49, sequenceMax: 61, contentBytes: 1 }));
      },
    });
    const last = found[0]!.split(":")[0];
    expect(found).toEqual([
      `${last}: a footer that says 49 keys`,
      `${last}: a footer that says 1 bytes of rows`,
      `${last}: a footer that says 61 as the highest sequence number`,
    ]);
  });

  test("corrupt records, and sequence numbers that are too large", () => {
    const found = forged({
      add: (writer) => {
        addRow(writer, put("a", 5));
        addRow(writer, { key: toUtf8("b"), sequence: 6, record: toUtf8("no record") });
        addRow(writer, { key: toUtf8("c"), sequence: 7, record: toUtf8("no record") });
        addRow(writer, put("d", 101));
      },
    });
    expect(found).toEqual([
      '000001.run 0 "b": record format 110 is unknown, the first of 2',
      '000001.run 0 "d": the sequence number 101',
    ]);
  });

  test("rows out of order", () => {
    const found = forged({
      add: (writer) => {
        addRow(writer, put("a", 5));
        addRow(writer, put("b", 5));
        addRow(writer, put("c", 5));
      },
      blocks: (blocks) => {
        const payload = blocks[0]!.slice(0, -checksumBytes);
        // Swaps the offsets of the first two rows.
        const offsets = payload.length - 16;
        payload.copyWithin(offsets, offsets + 4, offsets + 8);
        payload.fill(0, offsets + 4, offsets + 8);
        reseal(blocks, 0, payload);
      },
    });
    expect(found).toContain('000001.run 0 "a": a row out of order');
  });

  test("a different file of the same size in place of the right one", () => {
    const db = new TextStore();
    for (const value of ["old", "new"]) {
      db.put("key", value);
      db.flushOnly();
    }
    db.store.close();
    db.disk.damage(`${directory}/000003.run`, db.disk.read(`${directory}/000001.run`)!);
    const found = briefly(db);
    expect(found.length).toBeGreaterThan(0);
    for (const line of found) expect(line).toStartWith("000003.run ");
  });

  test("impossible runs in MANIFEST", () => {
    const numbers = forged({ add: manyRows, manifest: (manifest) => ({ ...manifest, nextNumber: 2 }) });
    expect(numbers).toEqual(["MANIFEST : the number 2"]);
    const twice = forged({
      add: manyRows,
      manifest: ({ runs, ...manifest }) => ({ ...manifest, runs: [{ ...runs[0]!, id: 1 }] }),
    });
    expect(twice).toEqual(["MANIFEST : the number 1 twice"]);
    const overlapping = forged({
      add: manyRows,
      manifest: ({ runs, ...manifest }) => {
        const [part] = runs[0]!.parts;
        return { ...manifest, runs: [{ id: 2, parts: [part!, part!] }] };
      },
    });
    expect(overlapping).toContain(
      'MANIFEST : "000001.run" up to "key 59" and "000001.run" from "key 10" on, both in run 2',
    );
    const unmerged = forged({
      add: manyRows,
      manifest: (manifest) => ({ ...manifest, merges: [{ inputs: [7], output: 2, isBottom: true }] }),
    });
    expect(unmerged).toEqual(["MANIFEST : a merge of runs 7 into run 2"]);
  });

  test("a history floor above the last sequence number", () => {
    const manifest = (known: Manifest) => ({ ...known, historyFloor: known.sequence + 1 });
    expect(forged({ add: manyRows, manifest })).toEqual([
      expect.stringContaining("MANIFEST : the history floor"),
    ]);
  });

  test("an installed state that is newer than the applied entry", () => {
    for (const logStart of [
      { index: 9, term: 0 },
      { index: 8, term: 3 },
    ])
      expect(
        forged({
          add: manyRows,
          manifest: (manifest) => ({ ...manifest, applied: { index: 8, term: 2 }, logStart }),
        }),
      ).toEqual([`MANIFEST : an installed state up to entry ${logStart.index} of term ${logStart.term}`]);
  });
});

// Goal: a repair saves everything around a sector that the disk cannot read. Only the failing system calls are imitated.

import { afterAll, afterEach, expect, mock, spyOn, test } from "bun:test";
import * as fs from "node:fs";
import { BunDisk } from "../../../src/env/disk/bun-disk.ts";
import { LevelDB } from "../../../src/leveldb/embedded/embedded-level-db.ts";
import { UnreadableFile } from "../../../src/lib/damage.ts";
import { cleanUp, temporaryFolder } from "../../e2e/processes.ts";
import { entriesOf } from "./machine.ts";

afterAll(cleanUp);
afterEach(() => mock.restore());

const { readSync, readFileSync } = fs;
const keys = Array.from({ length: 40 }, (_, at) => `key ${at + 10}`);

/** Makes a closed database, and returns its folder and the path of the file with this ending. */
function filled(ending: string): { folder: string; path: string } {
  const folder = temporaryFolder();
  const database = LevelDB.open(folder, { createIfMissing: true });
  for (const key of keys) database.put(key, "v".repeat(1000));
  if (ending === ".run") database.compactRange();
  database.close();
  return { folder, path: `${folder}/${fs.readdirSync(folder).find((name) => name.endsWith(ending))}` };
}

/** Lets the reads fail that include this byte of the file. `fails` gets the number of such a read, from 1 on. */
function spoil(
  path: string,
  byte: number,
  { code = "EIO", fails = (_read: number): boolean => true } = {},
): void {
  const { ino } = fs.statSync(path);
  let reads = 0;
  const check = (file: fs.Stats) => {
    if (file.ino === ino && fails(++reads)) throw Object.assign(new Error(code), { code });
  };
  spyOn(fs, "readSync").mockImplementation(((
    file: number,
    into: Buffer,
    at: number,
    length: number,
    from: number,
  ) => {
    if (from <= byte && byte < from + length) check(fs.fstatSync(file));
    return readSync(file, into, at, length, from);
  }) as typeof readSync);
  spyOn(fs, "readFileSync").mockImplementation(((file: string, encoding: "utf8") => {
    check(fs.statSync(file));
    return readFileSync(file, encoding);
  }) as typeof readFileSync);
}

function missingKeys(folder: string): string[] {
  using database = LevelDB.open(folder, { paranoidChecks: true });
  const found = new Map(entriesOf(database));
  return keys.filter((key) => !found.has(key));
}

test.each([
  [0, 0],
  [20_000, 3],
])("a bad sector at byte %d of a run costs %d rows", (byte, rowsLost) => {
  const { folder, path } = filled(".run");
  spoil(path, byte);
  expect(LevelDB.repair(folder).damagedFiles).toMatchObject([{ rowsLost }]);
  expect(missingKeys(folder)).toHaveLength(rowsLost);
});

test("a bad sector in the log costs only its writes", () => {
  const { folder, path } = filled(".wal");
  spoil(path, 20_000);
  expect(() => LevelDB.open(folder)).toThrow("EIO");
  expect(() => new BunDisk().read(path)).toThrow(UnreadableFile);
  expect(LevelDB.repair(folder).lostWrites).toEqual([{ first: 16, last: 20 }]);
  expect(missingKeys(folder)).toEqual(keys.slice(15, 20));
});

test("a bad sector at the end of the log is reported, although no later write shows a gap", () => {
  const { folder, path } = filled(".wal");
  spoil(path, fs.statSync(path).size - 1);
  const { unreadableLogFiles, text } = LevelDB.repair(folder);
  expect(unreadableLogFiles.map((name) => `${folder}/${name}`)).toEqual([path]);
  expect(text).toContain("The last writes may be lost");
  expect(missingKeys(folder)).toEqual(keys.slice(-1));
});

test("a bad sector in MANIFEST costs no key", () => {
  const { folder, path } = filled("MANIFEST");
  spoil(path, 0);
  expect(LevelDB.repair(folder).isManifestLost).toBe(true);
  expect(missingKeys(folder)).toEqual([]);
});

test.each([1, 2])("a repair does not give up a sound MANIFEST because its read %d fails", (failing) => {
  const { folder, path } = filled("MANIFEST");
  spoil(path, 0, { fails: (read) => read === failing });
  expect(() => LevelDB.repair(folder)).toThrow("call repair again");
  expect(LevelDB.repair(folder).isChanged).toBe(false);
});

test.each(["MANIFEST", ".wal", ".run"])(
  "a repair does not take a missing right to read %s for damage",
  (ending) => {
    const { folder, path } = filled(ending);
    const names = fs.readdirSync(folder);
    spoil(path, ending === "MANIFEST" ? 0 : 20_000, { code: "EACCES" });
    expect(() => LevelDB.repair(folder)).toThrow("EACCES");
    expect(fs.readdirSync(folder)).toEqual(names);
  },
);

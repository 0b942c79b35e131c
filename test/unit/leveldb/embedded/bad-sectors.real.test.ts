// Goal: a repair saves everything around a sector that the disk cannot read. Only the failing system calls are imitated.

import { afterAll, afterEach, expect, mock, spyOn, test } from "bun:test";
import * as fs from "node:fs";
import { BunDisk } from "../../../../src/env/disk/bun-disk.ts";
import { LevelDB } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import { UnreadableFile } from "../../../../src/lib/corrupt-file.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";
import { entriesOf } from "./machine.ts";

afterAll(cleanUp);
afterEach(() => mock.restore());

const { readSync, readFileSync } = fs;
const keys = Array.from({ length: 40 }, (_, at) => `key ${at + 10}`);

/** Makes a closed database, and returns its directory and the path of the file with this ending. */
function filled(ending: string): { directory: string; path: string } {
  const directory = temporaryDirectory();
  const database = LevelDB.open(directory, { createIfMissing: true });
  for (const key of keys) database.put(key, "v".repeat(1000));
  if (ending === ".run") database.compactRange();
  database.close();
  return {
    directory,
    path: `${directory}/${fs.readdirSync(directory).find((name) => name.endsWith(ending))}`,
  };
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

function missingKeys(directory: string): string[] {
  using database = LevelDB.open(directory, { paranoidChecks: true });
  const found = new Map(entriesOf(database));
  return keys.filter((key) => !found.has(key));
}

test.each([
  [0, 0],
  [20_000, 3],
])("a bad sector at byte %d of a run costs %d rows", (byte, rowsLost) => {
  const { directory, path } = filled(".run");
  spoil(path, byte);
  expect(LevelDB.repair(directory).damagedFiles).toMatchObject([{ rowsLost }]);
  expect(missingKeys(directory)).toHaveLength(rowsLost);
});

test("a bad sector in the log costs only its writes", () => {
  const { directory, path } = filled(".wal");
  spoil(path, 20_000);
  expect(() => LevelDB.open(directory)).toThrow("EIO");
  expect(() => new BunDisk().read(path)).toThrow(UnreadableFile);
  expect(LevelDB.repair(directory).lostWrites).toEqual([{ first: 16, last: 20 }]);
  expect(missingKeys(directory)).toEqual(keys.slice(15, 20));
});

test("a bad sector at the end of the log is reported, although no later write shows a gap", () => {
  const { directory, path } = filled(".wal");
  spoil(path, fs.statSync(path).size - 1);
  const { unreadableLogFiles, text } = LevelDB.repair(directory);
  expect(unreadableLogFiles.map((name) => `${directory}/${name}`)).toEqual([path]);
  expect(text).toContain("The last writes may be lost");
  expect(missingKeys(directory)).toEqual(keys.slice(-1));
});

test("a bad sector in MANIFEST costs no key", () => {
  const { directory, path } = filled("MANIFEST");
  spoil(path, 0);
  expect(LevelDB.repair(directory).isManifestLost).toBe(true);
  expect(missingKeys(directory)).toEqual([]);
});

test.each([1, 2])("a repair does not give up a sound MANIFEST because its read %d fails", (failing) => {
  const { directory, path } = filled("MANIFEST");
  spoil(path, 0, { fails: (read) => read === failing });
  expect(() => LevelDB.repair(directory)).toThrow("call repair again");
  expect(LevelDB.repair(directory).isChanged).toBe(false);
});

test.each(["MANIFEST", ".wal", ".run"])(
  "a repair does not take a missing right to read %s for corruption",
  (ending) => {
    const { directory, path } = filled(ending);
    const names = fs.readdirSync(directory);
    spoil(path, ending === "MANIFEST" ? 0 : 20_000, { code: "EACCES" });
    expect(() => LevelDB.repair(directory)).toThrow("EACCES");
    expect(fs.readdirSync(directory)).toEqual(names);
  },
);

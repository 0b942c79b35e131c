// Goal: an open database keeps other processes out, whatever its program does with the file LOCK.
import { afterAll, expect, test } from "bun:test";
import { cpSync, rmSync, symlinkSync } from "node:fs";
import { LevelDB } from "../../../../src/leveldb/embedded/embedded-level-db.ts";
import { cleanUp, temporaryDirectory } from "../../../support/processes/processes.ts";

afterAll(cleanUp);

const open = (directory: string) => LevelDB.open(directory, { createIfMissing: true });

test("a program that copies its open database keeps a second process out", () => {
  const [directory, copy, link] = [
    temporaryDirectory(),
    temporaryDirectory(),
    `${temporaryDirectory()}/link`,
  ];
  symlinkSync(directory, link);
  const write = () =>
    Bun.spawnSync([process.execPath, `${import.meta.dir}/writer-main.ts`, link, "1", "1024"]);
  using database = open(directory);
  cpSync(directory, copy, { recursive: true });
  expect(write().stdout.toString()).toBe("");
  open(copy).close();
  database.close();
  expect(write().stdout.toString()).toBe("1\n");
}, 60_000);

test("the removal of LOCK does not unlock an open database", () => {
  const directory = temporaryDirectory();
  using _database = open(directory);
  rmSync(`${directory}/LOCK`);
  Bun.gc(true);
  for (const use of [open, LevelDB.repair, LevelDB.destroy])
    expect(() => use(directory)).toThrow("is locked by another process, or open in this one");
});

test("an open database whose directory was removed does not lock a new directory", () => {
  const directory = temporaryDirectory();
  using _database = open(directory);
  rmSync(directory, { recursive: true });
  expect(() => open(directory).close()).not.toThrow();
});

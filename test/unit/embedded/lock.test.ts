// Goal: an open database keeps other processes out, whatever its program does with the file LOCK.
import { afterAll, expect, test } from "bun:test";
import { cpSync, rmSync, symlinkSync } from "node:fs";
import { LevelDB } from "../../../src/leveldb/embedded/embedded-level-db.ts";
import { cleanUp, temporaryFolder } from "../../e2e/processes.ts";

afterAll(cleanUp);

const open = (folder: string) => LevelDB.open(folder, { createIfMissing: true });

test("a program that copies its open database keeps a second process out", () => {
  const [folder, copy, link] = [temporaryFolder(), temporaryFolder(), `${temporaryFolder()}/link`];
  symlinkSync(folder, link);
  const write = () =>
    Bun.spawnSync([process.execPath, `${import.meta.dir}/writer-main.ts`, link, "1", "1024"]);
  using database = open(folder);
  cpSync(folder, copy, { recursive: true });
  expect(write().stdout.toString()).toBe("");
  open(copy).close();
  database.close();
  expect(write().stdout.toString()).toBe("1\n");
}, 60_000);

test("the removal of LOCK does not unlock an open database", () => {
  const folder = temporaryFolder();
  using _database = open(folder);
  rmSync(`${folder}/LOCK`);
  Bun.gc(true);
  for (const use of [open, LevelDB.repair, LevelDB.destroy])
    expect(() => use(folder)).toThrow("is locked by another process, or open in this one");
});

test("an open database whose folder was removed does not lock a new folder", () => {
  const folder = temporaryFolder();
  using _database = open(folder);
  rmSync(folder, { recursive: true });
  expect(() => open(folder).close()).not.toThrow();
});

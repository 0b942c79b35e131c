import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { ClassicLevel } from "classic-level";
import { realEnv } from "../../../src/env/real-env.ts";
import { refuseServerDirectory } from "../../../src/leveldb/foreign-directory.ts";
import { repairStore } from "../../../src/leveldb/repair/repair-store.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { contentOf } from "./directory-content.ts";
import { failureOf } from "./text-store.ts";

const root = mkdtempSync(`${tmpdir()}/kvraft-foreign-`);
afterAll(() => rmSync(root, { recursive: true, force: true }));
const env = realEnv();

test("a directory of Google's LevelDB is refused and stays as it is, also without its CURRENT", async () => {
  const directory = `${root}/google`;
  const google = new ClassicLevel(directory);
  await google.put("k", "v");
  await google.close();
  for (const lost of ["nothing", "CURRENT"]) {
    env.disk.remove(`${directory}/${lost}`);
    const before = contentOf(env.disk, directory);
    for (const use of [
      () => Store.open(env, directory),
      () => Store.open(env, directory, { createIfMissing: true }),
      () => repairStore(env, directory),
      () => Store.destroy(env, directory),
    ])
      expect(failureOf(use)).toMatchObject({
        code: "FORMAT",
        message: expect.stringContaining("Google's LevelDB"),
      });
    expect(contentOf(env.disk, directory)).toEqual(before);
  }
});

test("a repair refuses the directories of a server, also through a link", () => {
  Store.open(env, `${root}/node/store`, { createIfMissing: true }).close();
  symlinkSync(`${root}/node/store`, `${root}/link`);
  // A program may have two databases with the names "identity" and "store".
  mkdirSync(`${root}/node/identity`);
  refuseServerDirectory(env.disk, `${root}/node/store`, "open");
  rmSync(`${root}/node/identity`, { recursive: true });
  writeFileSync(`${root}/node/identity`, "");
  for (const directory of ["node", "node/store", "node/store/", "link"])
    expect(failureOf(() => repairStore(env, `${root}/${directory}`)).code).toBe("IDENTITY");
});

import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { ClassicLevel } from "classic-level";
import { realEnv } from "../../../src/env/real-env.ts";
import { refuseServerFolder } from "../../../src/leveldb/foreign-folder.ts";
import { repairStore } from "../../../src/leveldb/repair/repair-store.ts";
import { Store } from "../../../src/leveldb/store.ts";
import { contentOf } from "./folder-content.ts";
import { failureOf } from "./text-store.ts";

const root = mkdtempSync(`${tmpdir()}/kvraft-foreign-`);
afterAll(() => rmSync(root, { recursive: true, force: true }));
const env = realEnv();

test("a folder of Google's LevelDB is refused and stays as it is, also without its CURRENT", async () => {
  const folder = `${root}/google`;
  const google = new ClassicLevel(folder);
  await google.put("k", "v");
  await google.close();
  for (const lost of ["nothing", "CURRENT"]) {
    env.disk.remove(`${folder}/${lost}`);
    const before = contentOf(env.disk, folder);
    for (const use of [
      () => Store.open(env, folder),
      () => Store.open(env, folder, { createIfMissing: true }),
      () => repairStore(env, folder),
      () => Store.destroy(env, folder),
    ])
      expect(failureOf(use)).toMatchObject({
        code: "FORMAT",
        message: expect.stringContaining("Google's LevelDB"),
      });
    expect(contentOf(env.disk, folder)).toEqual(before);
  }
});

test("a repair refuses the folders of a server, also through a link", () => {
  Store.open(env, `${root}/node/store`, { createIfMissing: true }).close();
  symlinkSync(`${root}/node/store`, `${root}/link`);
  // A program may have two databases with the names "identity" and "store".
  mkdirSync(`${root}/node/identity`);
  refuseServerFolder(env.disk, `${root}/node/store`, "open");
  rmSync(`${root}/node/identity`, { recursive: true });
  writeFileSync(`${root}/node/identity`, "");
  for (const folder of ["node", "node/store", "node/store/", "link"])
    expect(failureOf(() => repairStore(env, `${root}/${folder}`)).code).toBe("IDENTITY");
});

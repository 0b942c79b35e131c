import { afterAll, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { ScratchMap } from "../../../src/env/tables/scratch-map.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

afterAll(cleanUp);

/** Sorts 24 MB, which is more than the cache holds. */
async function expectSorting(directory: string): Promise<void> {
  const map = new ScratchMap<Uint8Array>(directory, "large");
  // Apple's SQLite learns of an unlinked file in the background.
  await Bun.sleep(100);
  for (let key = 239; key >= 0; key--) map.set(Uint8Array.of(key), new Uint8Array(100_000).fill(key));
  const rows = Array.from(map, ([key, value]) => [key[0], value.at(-1)]);
  map.close();
  expect(rows).toEqual(Array.from({ length: 240 }, (_, key) => [key, key]));
}

test("a map that has spilled to disk is sorted, and leaves no file", async () => {
  const directory = temporaryDirectory();
  await expectSorting(directory);
  expect(readdirSync(directory)).toEqual([]);
});

test("on macOS, the map has no file of its own that it would have to unlink", async () => {
  const { platform } = process;
  Object.defineProperty(process, "platform", { value: "darwin" });
  try {
    await expectSorting(`${temporaryDirectory()}/missing`);
  } finally {
    Object.defineProperty(process, "platform", { value: platform });
  }
});

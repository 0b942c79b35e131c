import { expect, test } from "bun:test";
import { fetchAhead } from "../../../src/backup/chain/read-chain.ts";

test("a chain of a gigabyte is read whole and in order, with only a few files in memory", async () => {
  const files = Array.from({ length: 100 }, (_, at) => ({ name: `${at}`, bytes: 10 * 1024 * 1024 }));
  let [fetched, aheadMax] = [0, 0];
  const read = async (name) => {
    fetched++;
    return name;
  };
  const contents = [];
  for (const [, content] of fetchAhead({ read }, files)) {
    aheadMax = Math.max(aheadMax, fetched - contents.length);
    contents.push(await content);
  }
  expect(contents).toEqual(files.map(({ name }) => name));
  expect(aheadMax).toBe(4);
});

import { expect, test } from "bun:test";
import { runInNewContext } from "node:vm";
import { encodeKey } from "../../src/client/arguments/array-key.ts";

test("the examples of the reference are the stored format", async () => {
  const page = await Bun.file(`${import.meta.dir}/../../docs/reference/client.md`).text();
  const rows = [...page.matchAll(/^\| `(\[.*\])` \| `(.*)` \|$/gm)];
  expect(rows).toHaveLength(8);
  for (const [, array, key] of rows) expect(encodeKey(runInNewContext(array))).toBe(key);
});

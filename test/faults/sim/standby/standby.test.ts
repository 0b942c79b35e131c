// Goal: two clusters keep one history through any faults, and the checkers would notice if they did not.
import { expect, test } from "bun:test";
import { seeds } from "../../../unit/leveldb/seed.ts";
import { repetitions } from "../../repetitions.ts";
import { editedTexts } from "../canary.ts";
import { canaries } from "./canaries.ts";
import { worlds } from "./worlds.ts";

test.each(seeds(repetitions(34, 504)))("a standby is switched over and back, SEED=%d", async (seed) => {
  await worlds.kvraft(seed);
});

test.each(seeds(repetitions(24, 304)))(
  "a standby forwards to etcd and is promoted, SEED=%d",
  async (seed) => {
    await worlds.etcd(seed);
  },
);

test.each(Object.keys(worlds))("a seed gives the same world again, with %s", async (source) => {
  expect(await worlds[source](3)).toEqual(await worlds[source](3));
});

test("each canary is found", async () => {
  for (const canary of Object.values(canaries)) editedTexts(canary);
  const child = Bun.spawn([process.execPath, `${import.meta.dir}/canaries.ts`], { stderr: "inherit" });
  const lines = (await child.stdout.text()).trim().split("\n");
  expect(lines.map((line) => JSON.parse(line).name)).toEqual(Object.keys(canaries));
});

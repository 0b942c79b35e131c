// Goal: the stories of etcd notice a fence that falls silently, a member that keeps its clients, and a right that lingers.
import { expect, test } from "bun:test";
import { editedTexts } from "../../canary.ts";
import { canaries } from "./canaries.ts";

test("each canary of etcd's stories is found", async () => {
  for (const canary of Object.values(canaries)) editedTexts(canary);
  const { stdout } = Bun.spawn([process.execPath, `${import.meta.dir}/canaries.ts`], { stderr: "inherit" });
  const found = Bun.JSONL.parse(await stdout.text());
  expect(found.map(({ name }) => name)).toEqual(Object.keys(canaries));
});

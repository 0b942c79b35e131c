// Goal: the checkers of a standby's worlds notice deliberate faults.
import { expect, test } from "bun:test";
import { editedTexts } from "../canary.ts";
import { canaries } from "./canaries.ts";

test("each canary is found", async () => {
  for (const canary of Object.values(canaries)) editedTexts(canary);
  const child = Bun.spawn([process.execPath, `${import.meta.dir}/canaries.ts`], { stderr: "inherit" });
  const lines = (await child.stdout.text()).trim().split("\n");
  expect(lines.map((line) => JSON.parse(line).name)).toEqual(Object.keys(canaries));
});

// Goal: the tests of the console's pages also pass through `kvraft console`.
import { expect, test } from "bun:test";
import { chromiumPath } from "./browser.ts";

const files = [
  "consequences.release",
  "console",
  "editor.release",
  "gestures.release",
  "kubernetes-values",
  "lost-answers.release",
  "statements",
];

test.skipIf(chromiumPath === null).each(files)(
  "%s",
  async (name) => {
    const command = [process.execPath, "test", "--timeout=120000", `${import.meta.dir}/${name}.test.ts`];
    const child = Bun.spawn(command, { env: { ...process.env, VIA_COMMAND: "1" }, stderr: "pipe" });
    const output = await child.stderr.text();
    expect(await child.exited, output).toBe(0);
  },
  900_000,
);

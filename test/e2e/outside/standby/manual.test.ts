import { afterAll, expect, test } from "bun:test";
import { cleanUp } from "../../../support/processes/processes.ts";
import { consoleBlocks } from "../../console-blocks.ts";
import { root, runBlocks } from "../../page-shell.ts";
import { goProgram } from "../programs.ts";

afterAll(cleanUp);

test("the commands of Move from etcd print what the page shows", async () => {
  const blocks = consoleBlocks(await Bun.file(`${root}/docs/etcd.md`).text(), "shell-session");
  expect(blocks).toHaveLength(4);
  await runBlocks(blocks, [await goProgram("etcd"), await goProgram("etcdctl")]);
});

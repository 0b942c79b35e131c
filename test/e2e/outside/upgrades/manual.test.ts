import { afterAll, expect, test } from "bun:test";
import { binary } from "../../../support/processes/binary.ts";
import { cleanUp } from "../../../support/processes/processes.ts";
import { consoleBlocks } from "../../console-blocks.ts";
import { root, runBlocks } from "../../page-shell.ts";
import { floorRelease, programOf } from "../release-programs.ts";

afterAll(cleanUp);

test("the commands of Upgrade and rollback print what the page shows", async () => {
  const blocks = consoleBlocks(await Bun.file(`${root}/docs/upgrades.md`).text(), "shell-session");
  expect(blocks).toHaveLength(6);
  const before = [
    `old=${await programOf(floorRelease)} new=${binary}`,
    "export KVRAFT_ENDPOINTS=127.0.0.1:5001,127.0.0.1:5002,127.0.0.1:5003",
    "stop() { [ -e pid$1 ] || return 0; kill $(cat pid$1); wait $(cat pid$1); rm pid$1; }",
    "restart() { stop $1; env -u KVRAFT_ENDPOINTS $2 server config/server$1.yml 2>> server$1.txt & echo $! > pid$1; }",
    "for n in 1 2 3; do restart $n $old; done; $old health --wait 5m > health.txt; $old put greeting hello > put.txt",
  ].map((command) => ({ command, expected: [], line: 0 }));
  await runBlocks([before, ...blocks]);
}, 600_000);

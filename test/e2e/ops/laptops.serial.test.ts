import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { $ } from "bun";
import { canPoseAsMac, poseAsMac } from "../../support/pose-as-mac.ts";
import { binary, cleanEnvironment } from "../../support/processes/binary.ts";
import { freePorts } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";

// Goal: what the release does for macOS works, as far as Linux can show that.

afterAll(cleanUp);

function program(name: string, script: string): string {
  const path = `${temporaryDirectory()}/${name}`;
  writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return path;
}

async function smoke(words: string[], env = {}): Promise<string> {
  const variables = cleanEnvironment({ PORT: `${freePorts(1)[0]}`, ...env });
  const { exitCode, stdout, stderr } = await $`ops/release/smoke.sh ${words}`
    .env(variables)
    .nothrow()
    .quiet();
  return `${exitCode} ${stdout}${stderr}`;
}

test("the smoke test passes the binary, and fails one that loses its data", async () => {
  expect(await smoke([binary])).toMatch(/^0 kvraft .* has passed the smoke test\n$/);
  const forgetful = program(
    "kvraft",
    `[ "$1" != server ] || rm -rf "$KVRAFT_DATADIR"\nexec "${binary}" "$@"`,
  );
  expect(await smoke([forgetful])).toMatch(/^1 .*the key is lost after a restart/s);
});

test.skipIf(!canPoseAsMac)("the smoke test passes with the syncs of macOS", async () => {
  const mac = poseAsMac(temporaryDirectory());
  expect(await smoke([process.execPath, ...mac.flags, "src/main.ts"], mac.variables)).toStartWith("0 ");
  expect(mac.flushed()).toContainEqual(expect.stringMatching(/\/data\/.*log/));
});

import { afterAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { $ } from "bun";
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

test("a server warns of its syncs only on macOS, where the smoke test demands that", async () => {
  const uname = program("uname", "echo Darwin");
  const PATH = `${uname.replace(/\/uname$/, "")}:${process.env["PATH"]}`;
  expect(await smoke(["env", binary], { PATH })).toMatch(/^1 .*the server does not warn of its syncs/s);
  const preload = `${temporaryDirectory()}/darwin.js`;
  writeFileSync(preload, 'Object.defineProperty(process, "platform", { value: "darwin" });');
  expect(await smoke([process.execPath, "--preload", preload, "src/main.ts"], { PATH })).toStartWith("0 ");
});

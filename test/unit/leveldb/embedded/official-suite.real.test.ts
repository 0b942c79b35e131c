import { afterAll, expect, test } from "bun:test";
import { cleanUp, temporaryDirectory, track } from "../../../support/processes/processes.ts";
import type { SuiteResult } from "./official-suite.ts";

afterAll(cleanUp);

async function runSuite(...flags: string[]): Promise<SuiteResult> {
  const command = [process.execPath, ...flags, `${import.meta.dir}/suite-main.ts`, temporaryDirectory()];
  const child = track(Bun.spawn(command, { stdout: "pipe", stderr: "inherit" }));
  const output = await child.stdout.text();
  expect(await child.exited).toBe(0);
  return JSON.parse(output);
}

test.concurrent("KvraftLevel passes the official suite of abstract-level", async () => {
  const { passed, failures } = await runSuite();
  console.log(`abstract-level on KvraftLevel: ${passed} of ${passed + failures.length} assertions pass`);
  expect(failures).toEqual([]);
  expect(passed).toBe(5168);
}, 300_000);

test.concurrent("a build whose ranges are one key too long fails the official suite", async () => {
  const { failures } = await runSuite("--preload", `${import.meta.dir}/broken-build.ts`);
  expect(failures[0]).toContain("iterator");
}, 300_000);

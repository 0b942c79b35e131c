import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "../../support/processes/ports.ts";

// Goal: a failed assertion ends the server, so that it does not continue with a wrong state. Bun continues after an
// uncaught exception while an await is pending at the top level of the program.

const directory = mkdtempSync(join(tmpdir(), "kvraft-main-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

test.each(["exception", "rejection"])("an uncaught %s ends a server at once, with status 1", async (how) => {
  const config = join(directory, `${how}.yml`);
  writeFileSync(
    config,
    `me: 0\nservers:\n  - ip: 127.0.0.1\n    port: ${freePorts(1)[0]}\ndataDir: ${join(directory, how)}\n`,
  );
  const child = Bun.spawn([process.execPath, "test/unit/cli/throwing-main.ts", "server", config], {
    env: { ...process.env, KVRAFT_THROW: how },
    stderr: "pipe",
    timeout: 10_000,
    killSignal: "SIGKILL",
  });
  const errors = await new Response(child.stderr).text();
  expect(await child.exited).toBe(1);
  expect(errors).toContain("thrown on purpose");
  expect(errors).toContain("listens on");
});

test("a command that is done, but whose output was lost, has a status that no script repeats", async () => {
  if (!existsSync("/dev/full")) return;
  const run = (line: string) => {
    const child = Bun.spawnSync(["sh", "-c", `"$0" src/main.ts ${line}`, process.execPath]);
    return [child.exitCode, child.stderr.toString()];
  };
  expect(run("version > /dev/full")).toEqual([5, expect.stringContaining("Cannot write to stdout")]);
  expect(run("version no > /dev/full")).toEqual([2, expect.stringContaining("version")]);
});

test("the program has no await at its top level", async () => {
  expect(await Bun.file("src/main.ts").text()).not.toMatch(/^(const .*= )?await /m);
});

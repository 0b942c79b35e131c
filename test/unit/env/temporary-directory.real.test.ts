import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { inTemporaryDirectory } from "../../../src/env/storage/temporary-directory.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";

afterAll(cleanUp);

async function holder(TMPDIR, { args = [], before = "" } = {}) {
  const program = [process.execPath, `${import.meta.dir}/temporary-directory-main.ts`, ...args];
  const command = ["sh", "-c", `ulimit -c 0; ${before} exec "$@"`, "sh", ...program];
  const child = track(Bun.spawn(command, { env: { ...process.env, TMPDIR }, stdin: "pipe" }));
  const reader = child.stdout.getReader();
  const line = async () =>
    Buffer.from((await reader.read()).value)
      .toString()
      .trim();
  return { child, line, directory: await line() };
}

test.each(["HUP", "INT", "QUIT", "TERM", "ABRT", "USR1", "USR2", "ALRM", "VTALRM", "PROF", "XCPU", "IO"])(
  "SIG%s removes the directory, and still ends the process",
  async (name) => {
    const { child, directory } = await holder(temporaryDirectory());
    child.kill(`SIG${name}`);
    await child.exited;
    expect([child.signalCode, existsSync(directory)]).toEqual([`SIG${name}`, false]);
  },
);

test("a signal during the last synchronous work still ends the process", async () => {
  const { child, directory } = await holder(temporaryDirectory(), { args: ["blocks"] });
  child.kill("SIGINT");
  child.stdin.end();
  await child.exited;
  expect([child.signalCode, existsSync(directory)]).toEqual(["SIGINT", false]);
});

test("a program that handles the first signal itself keeps its directory until the second", async () => {
  const { child, line, directory } = await holder(temporaryDirectory(), { args: ["listens"] });
  child.kill("SIGTERM");
  expect([await line(), existsSync(`${directory}/backup`)]).toEqual(["survived", true]);
  child.kill("SIGTERM");
  await child.exited;
  expect([child.signalCode, existsSync(directory)]).toEqual(["SIGTERM", false]);
});

test("under nohup, SIGHUP ends and removes nothing", async () => {
  const { child, line, directory } = await holder(temporaryDirectory(), {
    args: ["listens"],
    before: "trap '' HUP;",
  });
  child.kill("SIGHUP");
  child.kill("SIGTERM");
  expect([await line(), existsSync(`${directory}/backup`)]).toEqual(["survived", true]);
});

test("the directory of a killed process is removed later, but none that is in use or is somebody else's", async () => {
  const [parent, elsewhere] = [temporaryDirectory(), temporaryDirectory()];
  const [running, killed] = [await holder(parent), await holder(parent)];
  killed.child.kill("SIGKILL");
  await killed.child.exited;
  mkdirSync(`${parent}/kvraft-backup-monday`);
  writeFileSync(`${elsewhere}/temporary.lock`, "");
  symlinkSync(elsewhere, `${parent}/kvraft-link`);
  const nested = async (outer) => {
    await inTemporaryDirectory(async () => {}, undefined, parent);
    return existsSync(outer);
  };
  expect(existsSync(`${killed.directory}/backup`)).toBe(true);
  expect(await inTemporaryDirectory(nested, undefined, parent)).toBe(true);
  expect(readdirSync(parent)).toContainAllValues([
    basename(running.directory),
    "kvraft-backup-monday",
    "kvraft-link",
  ]);
  expect(readdirSync(parent)).toHaveLength(3);
});

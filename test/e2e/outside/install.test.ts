// Goal: test files that run at the same time install a program once, and a killed run blocks no later one.
import { expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { installOnce } from "../../support/processes/install.ts";
import { temporaryDirectory } from "../../support/processes/processes.ts";

/** Starts a process whose installation writes the file `first`, and then lasts until its input ends. */
async function beginInstallation(parent: string) {
  const script = `import { installOnce } from "${import.meta.dir}/../../support/processes/install.ts";
    await installOnce("program", async (directory) => {
      await Bun.write(directory + "/first", "");
      console.log("begun");
      await Bun.stdin.text();
    }, "${parent}");`;
  const holder = Bun.spawn([process.execPath, "--eval", script], { stdin: "pipe" });
  await holder.stdout.getReader().read();
  return holder;
}

const writeSecond = async (directory: string) => writeFileSync(join(directory, "second"), "");

test("a process waits for the installation of another one, and does not repeat it", async () => {
  const parent = temporaryDirectory();
  const holder = await beginInstallation(parent);
  const installed = installOnce("program", writeSecond, parent);
  await holder.stdin.end();
  expect(readdirSync(await installed)).toEqual(["first"]);
  expect(await holder.exited).toBe(0);
});

test("the installation of a killed process is made anew", async () => {
  const parent = temporaryDirectory();
  const holder = await beginInstallation(parent);
  const installed = installOnce("program", writeSecond, parent);
  holder.kill("SIGKILL");
  expect(readdirSync(await installed)).toEqual(["second"]);
});

test("an installation that has failed is made anew", async () => {
  const parent = temporaryDirectory();
  const failed = installOnce("program", () => Promise.reject(new Error("no network")), parent);
  await expect(failed).rejects.toThrow("no network");
  expect(readdirSync(await installOnce("program", writeSecond, parent))).toEqual(["second"]);
});

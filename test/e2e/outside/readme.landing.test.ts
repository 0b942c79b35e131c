// Goal: a newcomer without root can follow the README from top to bottom. Method: one shell runs each of its blocks in a copy
// of the checkout, in a network of its own.
import { afterAll, test } from "bun:test";
import { chmodSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { $ } from "bun";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { followReadme } from "../manual/readme-reader.ts";
import { root, Shell } from "../page-shell.ts";
import { asUserInOwnNetwork, giveToUser } from "./ordinary-user.ts";

afterAll(cleanUp);

/** The dependencies are there already, because the shell reaches no registry. */
async function copyOfCheckout(): Promise<string> {
  const directory = join(temporaryDirectory(), "kvraft");
  mkdirSync(join(directory, ".path"), { recursive: true });
  await $`tar -C ${root} -c --anchored --exclude=./.git --exclude=./dist --exclude=./data --exclude=./kvraft.yml --exclude=./node_modules/.cache . | tar -C ${directory} -x`;
  chmodSync(dirname(directory), 0o755);
  await giveToUser(dirname(directory));
  return directory;
}

test("all commands of the README work in its order, without root", async () => {
  const directory = await copyOfCheckout();
  const shell = new Shell(directory, join(directory, ".path"), asUserInOwnNetwork);
  try {
    // Bytecode is built in a fraction of the time.
    await shell.run("export AOT=0");
    await followReadme(shell, directory);
  } finally {
    await shell.end();
  }
}, 600_000);

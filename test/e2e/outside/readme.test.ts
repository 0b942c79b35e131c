// Goal: a newcomer without root can follow the README from top to bottom. Method: one shell runs each of its blocks in a copy
// of the checkout, in a network of its own.
import { afterAll, expect, test } from "bun:test";
import { chmodSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { $ } from "bun";
import { consoleBlocks, isExpected } from "../console-blocks.ts";
import { root, Shell } from "../page-shell.ts";
import { cleanUp, temporaryDirectory } from "../processes.ts";
import { goProgram } from "./programs.ts";

afterAll(cleanUp);

const isRoot = process.getuid!() === 0;
const nobody = 65534;
/** A user namespace would not do for root: its user could still write to all files of root. */
const asUser = [
  ...["unshare", isRoot ? "-n" : "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"],
  ...(isRoot ? ["setpriv", `--reuid=${nobody}`, `--regid=${nobody}`, "--clear-groups"] : []),
];

/** What the test runs in place of these lines. */
const replaced = {
  "make run":
    "printf 'put greeting hello\\nget greeting\\nexit\\n' | make run | grep -x hello && rm -r data/dev",
  // CI has run these tests already.
  "make test": "make -n check",
  // It needs a bucket and three machines, which s3.test.ts gives it.
  "kvraft snapshot restore s3://bucket/kvraft kvraft.yml --to latest": "kvraft help snapshot restore",
};

/** The dependencies are there already, because the shell reaches no registry. */
async function copyOfCheckout(): Promise<string> {
  const directory = join(temporaryDirectory(), "kvraft");
  mkdirSync(join(directory, ".path"), { recursive: true });
  await $`tar -C ${root} -c --anchored --exclude=./.git --exclude=./dist --exclude=./data --exclude=./kvraft.yml --exclude='./node_modules/.outside*' --exclude=./node_modules/.cache . | tar -C ${directory} -x`;
  copyFileSync(await goProgram("etcdctl"), join(directory, ".path/etcdctl"));
  chmodSync(dirname(directory), 0o755);
  if (isRoot) await $`chown -R ${nobody}:${nobody} ${directory}`;
  return directory;
}

test("all commands of the README work in its order, without root", async () => {
  const directory = await copyOfCheckout();
  const shell = new Shell(directory, join(directory, ".path"), asUser);
  const succeeds = async (command: string) =>
    expect(await shell.run(`${command}\necho "status $?"`), command).toEndWith("status 0\n");
  try {
    // Bytecode is built in a fraction of the time.
    await succeeds("export AOT=0 ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s");
    const blocks = [...readFileSync(join(root, "README.md"), "utf8").matchAll(/^```(\w+)\n(.*?)^```$/gms)];
    for (const [at, [block, language, text]] of blocks.entries()) {
      if (language === "sh")
        for (const line of text.trimEnd().split("\n")) await succeeds(replaced[line] ?? line);
      if (language === "js") {
        writeFileSync(join(directory, "example.mjs"), text);
        expect(await shell.run("node example.mjs")).toBe(blocks[at + 1][2]);
      }
      for (const { command, expected } of consoleBlocks(block).flat()) {
        const output = await shell.run(command);
        expect(isExpected(expected, output), `${command}\n${output}`).toBe(true);
      }
    }
  } finally {
    // A detached cluster is not in the shell's process group.
    await shell.run("dist/kvraft dev --stop");
    await shell.end();
  }
}, 600_000);

/** Types all that a reader of the README types, in its order and in one shell. */
import { expect } from "bun:test";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { binary } from "../../support/processes/binary.ts";
import { consoleBlocks, isExpected } from "../console-blocks.ts";
import { clientTarball } from "../package/project.ts";
import { root, Shell } from "../page-shell.ts";

const readme = readFileSync(join(root, "README.md"), "utf8");
const piped = (lines: string[]) => `printf '%s\\n' ${lines.map((line) => `'${line}'`).join(" ")}`;
const firstLines = /type (.*?)\. /
  .exec(readme)[1]
  .match(/`.*?`/g)
  .map((line) => line.slice(1, -1));

/** The section "One binary, three commands", from where its reader has the binary. */
export const threeCommands = /^Save this as `cfg.yml`.*?^## /ms.exec(readme)[0];

/** What the test runs in place of these lines. */
const replaced = {
  "make run": `${piped(firstLines)} | make run | grep -x hello`,
  // CI has run these tests already.
  "make test": "make -n check",
  // The reader opens another terminal.
  "kvraft server cfg.yml": "kvraft server cfg.yml 2> server.log & kvraft health --wait 60s",
  // It needs a bucket and three machines, which s3.test.ts gives it.
  "kvraft snapshot restore s3://bucket/kvraft kvraft.yml --to latest": "kvraft help snapshot restore",
};

export async function followReadme(shell: Shell, directory: string, part = readme): Promise<void> {
  const succeeds = async (command: string) =>
    expect(await shell.run(`${command}\necho "status $?"`), command).toEndWith("status 0\n");
  // The shell has no network, and npm would wait a minute for its registry.
  await shell.run("export npm_config_offline=true");
  const blocks = [...part.matchAll(/^```(\w+)\n(.*?)^```$/gms)];
  for (const [at, [block, language, text]] of blocks.entries()) {
    if (language === "sh")
      for (const line of text.trimEnd().split("\n")) await succeeds(replaced[line] ?? line);
    if (language === "yaml") writeFileSync(join(directory, "cfg.yml"), text);
    if (text.startsWith("$ kvraft repl\n"))
      await succeeds(`${piped(text.match(/(?<=^>> ).*/gm))} | kvraft repl`);
    if (language === "js") {
      expect(await shell.run(`cat > example.mjs <<'END'\n${text}END\nnode example.mjs`)).toBe(
        blocks[at + 1][2],
      );
    }
    for (const { command, expected } of consoleBlocks(block).flat()) {
      const output = await shell.run(command);
      expect(isExpected(expected, output), `${command}\n${output}`).toBe(true);
    }
  }
}

/** Follows the README with the built files in place of `make`, below `home`. readme.landing.test.ts has the real `make`. */
export async function followReadmeWithoutMake(launcher: readonly string[] | undefined, home: string) {
  const directory = join(home, "kvraft");
  mkdirSync(join(directory, "dist"), { recursive: true });
  symlinkSync(binary, join(directory, "dist/kvraft"));
  symlinkSync(clientTarball, join(directory, "dist", basename(clientTarball)));
  const shell = new Shell(directory, join(directory, "dist"), launcher);
  try {
    await shell.run(`cd '${directory}'; make() { if [ "$1" = run ]; then kvraft dev --etcd; fi; }`);
    await followReadme(shell, directory);
  } finally {
    await shell.end();
  }
}

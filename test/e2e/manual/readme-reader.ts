/** Types all that a reader of the README types, in its order and in one directory. */
import { expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { consoleBlocks, isExpected } from "../console-blocks.ts";
import { root, type Shell } from "../page-shell.ts";

const readme = readFileSync(join(root, "README.md"), "utf8");
const piped = (lines: string[]) => `printf '%s\\n' ${lines.map((line) => `'${line}'`).join(" ")}`;
const firstLines = /type (.*?)\. /
  .exec(readme)[1]
  .match(/`.*?`/g)
  .map((line) => line.slice(1, -1));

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

export async function followReadme(shell: Shell, directory: string): Promise<void> {
  const succeeds = async (command: string) =>
    expect(await shell.run(`${command}\necho "status $?"`), command).toEndWith("status 0\n");
  const blocks = [...readme.matchAll(/^```(\w+)\n(.*?)^```$/gms)];
  for (const [at, [block, language, text]] of blocks.entries()) {
    if (language === "sh")
      for (const line of text.trimEnd().split("\n")) await succeeds(replaced[line] ?? line);
    if (language === "yaml") writeFileSync(join(directory, "cfg.yml"), text);
    if (text.startsWith("$ kvraft repl\n"))
      await succeeds(`${piped(text.match(/(?<=^>> ).*/gm))} | kvraft repl`);
    if (language === "js") {
      writeFileSync(join(directory, "example.mjs"), text);
      expect(await shell.run("node example.mjs")).toBe(blocks[at + 1][2]);
    }
    for (const { command, expected } of consoleBlocks(block).flat()) {
      const output = await shell.run(command);
      expect(isExpected(expected, output), `${command}\n${output}`).toBe(true);
    }
  }
}

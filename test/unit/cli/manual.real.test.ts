import { afterAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { commands } from "../../../src/cli/main/commands.ts";
import { cleanUp, temporaryDirectory, track } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { World } from "./world.ts";

// Goal: completion and the manual know every command and flag, and real shells and groff accept them.

afterAll(cleanUp);

const flagsOf = ({ flags }: (typeof commands)[number]) =>
  flags.filter(({ isHidden }) => !isHidden).map(({ name }) => `--${name}`);

describe("completion", () => {
  async function completed(line: string): Promise<string[]> {
    const { out } = await new World().run("completion", "bash", "--", ...line.split(" "));
    return out.match(/^\S+/gm) ?? [];
  }

  test("offers every command and each of its flags", async () => {
    for (const command of commands) {
      expect(await completed(command.name.slice(0, -1))).toContain(command.name.split(" ").at(-1)!);
      expect(await completed(`${command.name} --`)).toEqual(expect.arrayContaining(flagsOf(command)));
    }
  });

  test.each([
    ["mem", ["member"]],
    ["-e a:1 --hex member re", ["remove", "replace"]],
    ["help member l", ["list"]],
    ["get -o ", ["plain", "json"]],
    ["get --output=j", ["--output=json"]],
    ["server --log-level d", ["debug"]],
    ["completion ", ["bash", "zsh", "fish"]],
    ["server --exit", []],
    ["-c ", []],
    ["import ", []],
    ["lock a -- ls --", []],
  ])("of %j", async (line, words) => {
    expect(await completed(line)).toEqual(words);
  });

  test("names the shells that it knows", async () => {
    expect((await new World().run("completion", "csh")).err).toContain("must be bash, zsh or fish");
  });

  for (const [shell, flag, setUp] of [
    ["bash", "--norc", "source ./script"],
    ["zsh", "-f", "autoload compinit; compinit -uD; source ./script"],
    ["fish", "-N", "source ./script"],
  ] as const)
    test.skipIf(Bun.which(shell) === null)(`completes a command and a file name in ${shell}`, async () => {
      const cwd = temporaryDirectory();
      writeFileSync(join(cwd, "script"), (await new World().run("completion", shell)).out);
      // This kvraft shows the line that the shell has completed.
      const real = `exec '${process.execPath}' '${resolve("src/main.ts")}' "$@"`;
      const program = `#!/bin/sh\n[ "$1" = completion ] && ${real}\necho "ran: $*."`;
      writeFileSync(join(cwd, "kvraft"), program, { mode: 0o755 });
      let shown = "";
      const child = track(
        Bun.spawn([shell, flag, "-i"], {
          cwd,
          env: { PATH: `${cwd}:${process.env["PATH"]}`, HOME: cwd, TERM: "dumb" },
          terminal: {
            data: (_, data) => {
              shown += Buffer.from(data).toString();
            },
          },
        }),
      );
      child.terminal!.write(`${setUp}\n~/kvraft -e a:1 --output=j\tsnapshot ins\tscr\t\n`);
      const [, line] = await until(
        "the completed line",
        () => /ran: (.*)\./.exec(shown) ?? false,
        50_000,
        () => shown,
      );
      child.terminal!.close();
      expect(line).toBe("-e a:1 --output=json snapshot inspect script");
    });
});

test.skipIf(Bun.which("groff") === null)(
  "groff shows every command, flag and example of the manual, without a warning",
  async () => {
    const stdin = Buffer.from((await new World().run("man")).out);
    const { stdout, stderr } = Bun.spawnSync(["groff", "-man", "-ww", "-Tutf8", "-P-cbou"], { stdin });
    expect(stderr.toString()).toBe("");
    const squeezed = (text: string) => text.replaceAll(/\s+/g, " ").trim();
    const page = squeezed(stdout.toString());
    const texts = commands.flatMap((each) => [
      `kvraft ${each.name}`,
      each.details ?? "",
      ...flagsOf(each),
      ...each.examples,
    ]);
    expect(texts.filter((text) => !page.includes(squeezed(text)))).toEqual([]);
  },
);

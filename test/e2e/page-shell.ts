/** Runs the commands of a page of the manual. */
import { expect } from "bun:test";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { binary, cleanEnvironment } from "../support/processes/binary.ts";
import { temporaryDirectory, track } from "../support/processes/processes.ts";
import { isExpected, type Step } from "./console-blocks.ts";

export const root = join(import.meta.dir, "../..");
/** A page gets exactly the files that its reader is told to copy. */
const copied = /cp -r "\$OLDPWD"\/\{(.*)\}/
  .exec(readFileSync(join(root, "docs/getting-started.md"), "utf8"))![1]!
  .split(",");

/** Starts a program in a network of its own, where the ports of the pages are always free. */
const inOwnNetwork = ["unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
export const hasOwnNetwork =
  Bun.which("unshare") !== null && Bun.spawnSync([...inOwnNetwork, "true"]).success;

/** A shell that runs one command after the other. At its end, all processes that it started end, too. */
export class Shell {
  readonly #directory: string;
  readonly #child;
  readonly #output: AsyncIterator<Uint8Array>;
  #count = 0;

  /** `launcher` are the words before `bash`. */
  constructor(
    directory: string,
    path: string,
    launcher: readonly string[] = hasOwnNetwork ? inOwnNetwork : [],
  ) {
    this.#directory = directory;
    this.#child = track(
      Bun.spawn([...launcher, "bash", "--norc"], {
        cwd: directory,
        stdin: "pipe",
        stdout: "pipe",
        stderr: "inherit",
        // The shell gets a process group of its own, so that all of its processes can be killed together.
        detached: true,
        env: { ...cleanEnvironment(), PATH: `${path}:${process.env["PATH"]}`, HOME: directory },
      }),
    );
    this.#output = this.#child.stdout[Symbol.asyncIterator]();
  }

  /** Runs a command. Returns stdout and stderr together, as a terminal shows them. */
  async run(command: string): Promise<string> {
    const name = join(this.#directory, `.step${++this.#count}`);
    writeFileSync(`${name}.sh`, command);
    this.#child.stdin.write(`. '${name}.sh' > '${name}.out' 2>&1 < /dev/null; echo done\n`);
    await this.#child.stdin.flush();
    const { done } = await this.#output.next();
    const output = readFileSync(`${name}.out`, "utf8");
    if (done) throw new Error(`The shell ended in ${command}: ${output}`);
    return output;
  }

  async end(): Promise<void> {
    process.kill(-this.#child.pid, "SIGKILL");
    await this.#child.exited;
  }
}

/** `programs` are in the PATH beside kvraft. */
export async function runBlocks(
  blocks: readonly (readonly Step[])[],
  programs: readonly string[] = [],
): Promise<void> {
  const directory = join(temporaryDirectory(), "kvraft");
  const path = join(directory, ".path");
  for (const name of copied) cpSync(join(root, name), join(directory, name), { recursive: true });
  mkdirSync(path);
  symlinkSync(binary, join(path, "kvraft"));
  for (const program of programs) symlinkSync(program, join(path, basename(program)));
  const shell = new Shell(directory, path);
  const wrong: string[] = [];
  try {
    for (const { command, expected, line } of blocks.flat()) {
      const output = await shell.run(command);
      if (!isExpected(expected, output))
        wrong.push(`line ${line}: $ ${command}\n--- wanted\n${expected.join("\n")}\n--- found\n${output}`);
    }
  } finally {
    await shell.end();
  }
  expect(wrong.join("\n\n")).toBe("");
}

import { afterAll, describe, expect, test } from "bun:test";
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Glob } from "bun";
import { binary, cleanEnvironment } from "./binary.ts";
import { consoleBlocks, isExpected, type Step } from "./console-blocks.ts";
import { isPortFree } from "./ports.ts";
import { cleanUp, temporaryFolder, track } from "./processes.ts";
import { until } from "./wait.ts";

// Goal: the commands in the README and in docs/ work and print what the pages show. The test runs all console
// blocks of a page in order. Each page has its own shell and its own folder, with the binary in the PATH.

afterAll(cleanUp);

const root = join(import.meta.dir, "../..");
/** A page gets exactly the files that its reader is told to copy. */
const copied = /cp -r "\$OLDPWD"\/\{(.*)\}/
  .exec(readFileSync(join(root, "docs/examples.md"), "utf8"))![1]!
  .split(",");

/** Starts a program in a network of its own, where the ports of the pages are always free. */
const inOwnNetwork = ["unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
const hasOwnNetwork = Bun.which("unshare") !== null && Bun.spawnSync([...inOwnNetwork, "true"]).success;

/** A shell that runs one command after the other. At its end, all processes that it started end, too. */
class Shell {
  readonly #folder: string;
  readonly #child;
  readonly #output: AsyncIterator<Uint8Array>;
  #count = 0;

  constructor(folder: string, path: string) {
    this.#folder = folder;
    this.#child = track(
      Bun.spawn([...(hasOwnNetwork ? inOwnNetwork : []), "bash", "--norc"], {
        cwd: folder,
        stdin: "pipe",
        stdout: "pipe",
        stderr: "inherit",
        // The shell gets a process group of its own, so that all of its processes can be killed together.
        detached: true,
        env: { ...cleanEnvironment(), PATH: `${path}:${process.env["PATH"]}`, HOME: folder },
      }),
    );
    this.#output = this.#child.stdout[Symbol.asyncIterator]();
  }

  /** Runs a command. Returns stdout and stderr together, as a terminal shows them. */
  async run(command: string): Promise<string> {
    const name = join(this.#folder, `.step${++this.#count}`);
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

const pages = ["README*.md", "docs/*.md"].flatMap((place) => [...new Glob(place).scanSync(root)].sort());
const textOf = (page: string) => readFileSync(join(root, page), "utf8");

/** These steps run first on a page that has the comment `<!-- on a cluster -->`. */
const clusterStart: readonly Step[] = [
  ...[1, 2, 3].map((number) => `kvraft server config/server${number}.yml 2> server${number}.txt &`),
  "kvraft health --wait 30s > health.txt || cat health.txt",
].map((command) => ({ command, expected: [], line: 0 }));

async function runBlocks(blocks: readonly (readonly Step[])[]): Promise<void> {
  const folder = join(temporaryFolder(), "kvraft");
  const path = join(folder, ".path");
  for (const name of copied) cpSync(join(root, name), join(folder, name), { recursive: true });
  mkdirSync(path);
  symlinkSync(binary, join(path, "kvraft"));
  const shell = new Shell(folder, path);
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

// The Chinese README has the same blocks as the English one, as the next test shows.
test.each(pages.filter((page) => page !== "README.zh-CN.md" && consoleBlocks(textOf(page)).length > 0))(
  "the commands in %s print what the page shows",
  async (page) => {
    const ports = [5001, 5002, 5003, 5004, 5011];
    await until(
      `that no process listens on ${ports.join(", ")}`,
      () => hasOwnNetwork || ports.every(isPortFree),
    );
    const text = textOf(page);
    await runBlocks([text.includes("<!-- on a cluster -->") ? clusterStart : [], ...consoleBlocks(text)]);
  },
  110_000,
);

test("both READMEs have the same code, links, figures and structure", () => {
  const outline = (page: string) =>
    textOf(page).match(/```[\s\S]*?```|\]\((?!README)[^)]*\)|^#+ |^- |^\| |(?<=\| )[\d,.]+(?= \|)/gm);
  expect(outline("README.zh-CN.md")).toEqual(outline("README.md"));
});

test("the README is short, and each page of docs/ is linked from it", () => {
  const readme = textOf("README.md");
  expect(readme.match(/\S*\w\S*/g)!.length).toBeLessThan(1200);
  expect(pages.filter((page) => page.startsWith("docs/") && !readme.includes(`](${page}`))).toEqual([]);
});

test("every link between the pages leads to a file", () => {
  const places = ["*.md", "docs/*.md", "src/**/*.md", "test/**/*.md"];
  const all = places.flatMap((place) => [...new Glob(place).scanSync(root)]);
  expect(all.length).toBeGreaterThan(20);
  const broken = all.flatMap((page) =>
    [...readFileSync(join(root, page), "utf8").matchAll(/\]\(([^)#\s]+)[^)]*\)/g)]
      .map(([, target]) => target!)
      .filter((target) => !target.includes(":") && !existsSync(join(root, dirname(page), target)))
      .map((target) => `${page}: ${target}`),
  );
  expect(broken).toEqual([]);
});

describe("console blocks", () => {
  const blockOf = (text: string) => consoleBlocks(`\`\`\`console\n${text}\n\`\`\`\n`);

  test("only console blocks are found, with their commands and output", () => {
    expect(consoleBlocks("```sh\n$ rm -rf /\n```\n")).toEqual([]);
    expect(blockOf("$ a\nb\n\nc\n$ d \\\n> e\nf")).toEqual([
      [
        { command: "a", expected: ["b", "", "c"], line: 2 },
        { command: "d \\\ne", expected: ["f"], line: 6 },
      ],
    ]);
    expect(() => blockOf("b")).toThrow("Line 2: ");
  });

  test("only ... matches any text", () => {
    expect(isExpected([], "")).toBe(true);
    expect(isExpected([], "a\n")).toBe(false);
    expect(isExpected(["a"], "")).toBe(false);
    expect(isExpected(["a"], "a\n")).toBe(true);
    expect(isExpected(["a"], "a")).toBe(true);
    expect(isExpected(["a"], "a\nb\n")).toBe(false);
    expect(isExpected(["a", "..."], "a\nb\nc\n")).toBe(true);
    expect(isExpected(["a", "...", "c"], "a\nc\n")).toBe(true);
    expect(isExpected(["a ... (c)"], "a b (c)\n")).toBe(true);
    expect(isExpected(["a ... (c)"], "a b\n(c)\n")).toBe(false);
    expect(isExpected(["a.c"], "abc\n")).toBe(false);
  });

  test("a command with other output is found", async () => {
    const run = (text: string) =>
      runBlocks(blockOf(text)).then(
        () => "as said",
        (error) => String(error),
      );
    expect(await run("$ x=1\n$ echo $x; kvraft put a b c 2> /dev/null || echo $?\n1\n2")).toBe("as said");
    expect(await run("$ echo 1\n2")).toContain("line 2: $ echo 1");
  }, 20_000);
});

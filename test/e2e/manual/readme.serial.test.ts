import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { Glob } from "bun";
import { isPortFree } from "../../support/processes/ports.ts";
import { cleanUp, temporaryDirectory } from "../../support/processes/processes.ts";
import { until } from "../../support/wait.ts";
import { consoleBlocks, isExpected, type Step } from "../console-blocks.ts";
import { hasOwnNetwork, root, runBlocks } from "../page-shell.ts";
import { followReadmeWithoutMake } from "./readme-reader.ts";

// Goal: the commands in the README and in docs/ work and print what the pages show. The test runs all console
// blocks of a page in order. Each page has its own shell and its own directory, with the binary in the PATH.

afterAll(cleanUp);

const pages = ["README*.md", "docs/**/*.md"].flatMap((place) => [...new Glob(place).scanSync(root)].sort());
const textOf = (page: string) => readFileSync(join(root, page), "utf8");

/** These commands run first on a page that has the comment. */
const starts = {
  "<!-- on a server -->": [
    "KVRAFT_SERVERS='[127.0.0.1:5001]' KVRAFT_HISTORY_AGE=7d kvraft server 2> server.txt &",
  ],
  "<!-- on a cluster -->": [1, 2, 3].map(
    (number) => `kvraft server config/server${number}.yml 2> server${number}.txt &`,
  ),
};

const startOf = (text: string): Step[] =>
  Object.entries(starts)
    .filter(([comment]) => text.includes(comment))
    .flatMap(([, commands]) => [...commands, "kvraft health --wait 30s > health.txt || cat health.txt"])
    .map((command) => ({ command, expected: [], line: 0 }));

test("the guide starts one server as this test does", () => {
  expect(textOf("docs/getting-started.md")).toContain(starts["<!-- on a server -->"][0]);
});

test(
  "the README works from its top",
  () => followReadmeWithoutMake(undefined, temporaryDirectory()),
  110_000,
);

test.each(pages.filter((page) => !page.startsWith("README") && consoleBlocks(textOf(page)).length > 0))(
  "the commands in %s print what the page shows",
  async (page) => {
    const ports = [5001, 5002, 5003, 5004, 5011];
    await until(
      `that no process listens on ${ports.join(", ")}`,
      () => hasOwnNetwork || ports.every(isPortFree),
    );
    const text = textOf(page);
    await runBlocks([startOf(text), ...consoleBlocks(text)]);
  },
  110_000,
);

test("both READMEs have the same code, links, figures and structure", () => {
  const outline = (page: string) =>
    textOf(page).match(/```[\s\S]*?```|\]\((?!README)[^)]*\)|^#+ |^- |^\| |(?<=\| )[\d,.]+(?= \|)/gm);
  expect(outline("README.zh-CN.md")).toEqual(outline("README.md"));
});

test("the guide's Go code that connects is a part of the sample that the tests run", () => {
  const [, shown] = /```go\n(.*?)```/s.exec(textOf("docs/go.md"));
  expect(textOf("test/e2e/outside/go/sample/connect.go")).toContain(shown);
});

test("each page is linked from its index", () => {
  const guides = pages.filter((page) => dirname(page) === "docs");
  expect(guides.filter((page) => !textOf("README.md").includes(`](${page}`))).toEqual([]);
  const index = "docs/reference/README.md";
  const references = pages.filter((page) => dirname(page) === dirname(index) && page !== index);
  expect(references.filter((page) => !textOf(index).includes(`](${basename(page)})`))).toEqual([]);
});

test("every link between the pages leads to a file", () => {
  const places = ["*.md", "docs/**/*.md", "src/**/*.md", "test/**/*.md", "ops/release/*.md"];
  const all = places.flatMap((place) => [...new Glob(place).scanSync(root)]);
  expect(all.length).toBeGreaterThan(20);
  const broken = all.flatMap((page) =>
    [
      ...textOf(page)
        .replaceAll(/```(go|python)\n.*?```/gs, "")
        .matchAll(/\]\(([^)#\s]+)[^)]*\)/g),
    ]
      .map(([, target]) => target!)
      .filter((target) => !target.includes(":") && !existsSync(join(root, dirname(page), target)))
      .map((target) => `${page}: ${target}`),
  );
  expect(broken).toEqual([]);
});

test("every link to a section of a page leads to a heading", () => {
  const anchorsOf = (page: string) =>
    Array.from(textOf(page).matchAll(/^#+ (.*)/gm), ([, title]) =>
      title!
        .toLowerCase()
        .replace(/[^\p{L}\d -]/gu, "")
        .replaceAll(" ", "-"),
    );
  const broken = [...pages, "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "test/README.md"].flatMap(
    (page) =>
      [...textOf(page).matchAll(/\]\(([\w./-]+\.md)?#([^)]*)\)/g)]
        .filter(
          ([, target, anchor]) => !anchorsOf(target ? join(dirname(page), target) : page).includes(anchor!),
        )
        .map(([link]) => `${page}: ${link}`),
  );
  expect(broken).toEqual([]);
});

test("every source file that a page for contributors names exists", () => {
  const files = ["src", "test", "web", "ops"].flatMap((directory) => [
    ...new Glob(`${directory}/**/*.{ts,tsx}`).scanSync(root),
  ]);
  const all = ["CONTRIBUTING.md", "{src,test,web}/**/*.md"].flatMap((place) => [
    ...new Glob(place).scanSync(root),
  ]);
  const named = all.flatMap((page) =>
    [...textOf(page).matchAll(/`(?:\.\.\/)*(\w[\w./-]*\.tsx?)`/g)].map(([, name]) => ({ page, name })),
  );
  expect(named.length).toBeGreaterThan(100);
  expect(named.filter(({ name }) => !files.some((file) => `/${file}`.endsWith(`/${name}`)))).toEqual([]);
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

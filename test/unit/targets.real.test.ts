// Goal: no test drops out of the checks unseen. Method: `make -n` prints the selections of a target, and run.ts their files.
import { afterAll, expect, test } from "bun:test";
import { cpSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { outputOf, run } from "../e2e/outside/programs.ts";
import { hasSlowCases, subjects } from "../parts.ts";
import { cleanUp, temporaryDirectory } from "../support/processes/processes.ts";

afterAll(cleanUp);

/** The `make` that runs these tests must not hand its settings down. */
const env = { MAKEFLAGS: "", PART: "", ONLY: "", FRESH: "" };

async function filesOf(...words) {
  const commands = await outputOf(["make", "-n", ...words], { env });
  const lists = [];
  for (const selection of commands.match(/(?<=test\/run\.ts )\S+/g))
    lists.push(await outputOf([process.execPath, "test/run.ts", "--list", selection], { env }));
  return lists.flatMap((list) => list.trim().split("\n")).sort();
}

/** Every file that `bun test` takes for a test, wherever it lies. */
const all = [
  ...new Bun.Glob("{src,test,web,ops}/**/*{.,_}{test,spec}.{ts,tsx,js,jsx,mjs,cjs}").scanSync(),
].sort();

test("the subjects of make test-release run what a landing leaves out, and repeat a file only for its slow cases", async () => {
  expect(all.length).toBeGreaterThan(700);
  const landing = await filesOf("test", "test-landing");
  const release = await filesOf("test-release", `RELEASE_PARTS=${Object.keys(subjects).join(" ")}`);
  expect(release).toEqual(all.filter((file) => !landing.includes(file) || hasSlowCases(file)));
  expect(await filesOf("test-release")).toEqual(expect.arrayContaining(release));
});

test("the targets of the kinds run each test file once", async () => {
  expect(await filesOf("test-all", "test-outside", "test-machines")).toEqual(all);
  expect(await filesOf("unit", "e2e", "searches", "test-outside", "test-machines")).toEqual(all);
});

test("make test and make test-landing run each file once, unless its path or suffix says otherwise", async () => {
  const lands = (file) =>
    file.startsWith("test/e2e/outside/")
      ? file.includes(".landing.")
      : !/^test\/machines\/|\.release\./.test(file);
  expect(await filesOf("test", "test-landing")).toEqual(all.filter(lands));
});

test("no test of a landing draws a seed by itself", async () => {
  const draws =
    /seed\w* = (?!.*repetitions\().*(Math\.random|getRandomValues|randomUUID|Date\.now)|"rev-parse"/i;
  const files = (await filesOf("test", "test-landing")).filter((file) => !import.meta.path.endsWith(file));
  expect(files.filter((file) => draws.test(readFileSync(file, "utf8")))).toEqual([]);
});

test.each([
  ["test-release PART=nothing", "Cannot run the part nothing: the parts are storage backups"],
  ["test-outside ONLY=nothing --old-file=build", "no test file matches"],
])("make %s fails", async (words, message) => {
  const { status, stderr } = await run(["make", ...words.split(" ")], { env });
  expect(stderr).toContain(message);
  expect(status).toBe(2);
});

test.each([
  "quick",
  "rest",
  "landing",
  "unit",
  "e2e",
  "searches",
  "outside",
  "part-cluster",
  "part-machines",
])("a failed test fails the selection %s", async (selection) => {
  const cwd = temporaryDirectory();
  for (const path of [
    "run.ts",
    "parts.ts",
    "results.ts",
    "timed",
    "e2e/outside/run-files",
    "e2e/stock/with-debian-hosts",
    "e2e/stock/debian.hosts",
  ])
    cpSync(join("test", path), join(cwd, "test", path));
  await Bun.write(`${cwd}/test/e2e/outside/install-ahead.ts`, "");
  const files = ["e2e/smoke", "e2e/a", "e2e/outside/a.landing", "faults/sim/a", "faults/sim/few-worlds"];
  const write = (file, result) =>
    Bun.write(`${cwd}/${file}`, `test("a", () => expect(true).toBe(${result}));`);
  for (const name of [...files, "machines/a", "unit/a.release", "unit/a", "unit/a.real"])
    await write(`test/${name}.test.ts`, true);
  const runner = (...words) => run([process.execPath, "test/run.ts", ...words, selection], { cwd, env });
  expect(await runner()).toMatchObject({ status: 0 });
  const flaky = [];
  for (const file of (await runner("--list")).stdout.trim().split("\n")) {
    await write(file, false);
    expect(await runner(), file).toMatchObject({ status: 1 });
    await write(file, true);
    // Without git, all runs count as those of one commit.
    const { stdout } = await run([process.execPath, "test/results.ts"], { cwd, env });
    expect(stdout).toContain(`flaky: ${file}\n`);
    flaky.push(file);
    expect(stdout.match(/^(flaky|failed): /gm)).toHaveLength(flaky.length);
  }
});

/** Runs .ci/run in a project with one test file, on a machine that has these tools and cannot install others. */
async function runCi(tools, tests, pytest = "echo 3 passed in 0.10s; :") {
  const cwd = temporaryDirectory();
  for (const path of [".ci", "test/timed"]) cpSync(path, join(cwd, path), { recursive: true });
  await Bun.write(`${cwd}/a.test.ts`, tests);
  await Bun.write(
    `${cwd}/Makefile`,
    `.PHONY: test\ntest test-landing: ; ${process.execPath} test\ntest-python: ; @${pytest}\ntest-times: ; @echo slowest; :`,
  );
  const PATH = join(cwd, "bin");
  mkdirSync(PATH);
  for (const name of "bash make cat env dirname mktemp rm tee sed awk grep sort".split(" "))
    symlinkSync(Bun.which(name), join(PATH, name));
  for (const name of ["git", "apt-get", ...tools]) symlinkSync(Bun.which("true"), join(PATH, name));
  const { stdout, stderr, status } = await run([`${cwd}/.ci/run`], { env: { ...env, PATH } });
  return { last: stdout.trimEnd().split("\n").at(-1), stdout, stderr, status };
}

const tools = [
  "chromium",
  "systemd-analyze",
  "zsh",
  "fish",
  "groff",
  "ip",
  "nft",
  "go",
  "python3",
  "micromamba",
];
const passing = 'test("a", () => {}); test.skip("left out", () => {});';

test(".ci/run names and counts the skipped tests, and goes on after a failure", async () => {
  expect(await runCi(tools, passing)).toMatchObject({
    last: "5 passed, 0 failed, 2 skipped",
    stdout: expect.stringMatching(
      /slowest\n\(skip\) left out\nPhase make test: .*\nPhase make test-landing: /,
    ),
    status: 0,
  });
  expect(await runCi(tools, `${passing} test("b", () => expect(1).toBe(2));`)).toMatchObject({
    last: "5 passed, 2 failed, 2 skipped",
    status: 2,
  });
});

test(".ci/run fails if only the Python client's tests fail, which run beside the others", async () => {
  expect(await runCi(tools, passing, "echo 1 failed, 2 passed in 0.10s; exit 1")).toMatchObject({
    last: "4 passed, 1 failed, 2 skipped",
    status: 2,
  });
});

test("make test-times lists the last run of each file, the slowest first", async () => {
  const cwd = temporaryDirectory();
  const rows = ["a\tusual\tpass\t200", "b\tusual\tpass\t10", "a\tusual\tpass\t9"];
  await Bun.write(`${cwd}/dist/test-results/unknown.tsv`, `${rows.join("\n")}\n`);
  const command = [process.execPath, `${import.meta.dir}/../results.ts`, "--times"];
  expect(await outputOf(command, { cwd })).toBe("  10 s  b\n   9 s  a\n");
});

test(".ci/run fails if it cannot install Chromium", async () => {
  expect(await runCi(tools.slice(1), passing)).toMatchObject({
    last: "0 passed, 1 failed, 0 skipped",
    stderr: expect.stringContaining("these programs are missing: chromium;"),
    status: 1,
  });
});

test(".ci/run fails if micromamba is missing", async () => {
  expect(await runCi(tools.slice(0, -1), passing)).toMatchObject({
    last: "0 passed, 1 failed, 0 skipped",
    stderr: expect.stringContaining("micromamba is missing;"),
    status: 1,
  });
});

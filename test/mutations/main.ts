/**
 * Tests the tests: generates small changes of a source file, and lists those that no test notices.
 *
 *     make mutations ONLY=src/api/conditions.ts           one file; several are separated by commas
 *     make mutations ONLY=src/api/conditions.ts:170-240   only these lines
 *     make mutations ONLY=src/replica/space               each file of a directory
 *     make mutations ONLY=... TESTS=a.test.ts,b.test.ts   these tests, in place of those of `testsOf`
 *
 * The tests run in a copy of the checkout, and must load the file into their own process. The exit status is 1 when less
 * than nine tenths of a file's mutants are killed.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { copyCheckout } from "../support/checkout.ts";
import { instrument, type Lines, type Mutant } from "./mutants.ts";

const scoreMin = 0.9;

type Outcome = "killed" | "timed out" | "survived" | "not reached";

interface TestFile {
  readonly path: string;
  readonly durationMs: number;
  readonly reached: ReadonlySet<string>;
}

const listOf = (text = "") => text.split(/[\s,]+/).filter(Boolean);

function filesOf(path: string, pattern: string): string[] {
  if (!existsSync(path)) throw new Error(`Cannot find ${path}; give a path from the root of the checkout`);
  return path.endsWith(".ts") ? [path] : [...new Bun.Glob(join(path, pattern)).scanSync()].sort();
}

/** The unit tests that import the file, and those of its module that have its name. */
function testsOf(source: string): string[] {
  const namesakes = new Bun.Glob(
    `test/unit/${source.split("/")[1]}/**/${basename(source, ".ts")}{,.model,.real}.test.ts`,
  );
  const imports = (test: string) =>
    new Bun.Transpiler({ loader: "ts" })
      .scanImports(readFileSync(test))
      .some(({ path }) => join(dirname(test), path) === source);
  return filesOf("test/unit", "**/*.test.ts").filter((test) => namesakes.match(test) || imports(test));
}

function prepareCopy(copy: string): void {
  copyCheckout(copy);
  for (const name of ["node_modules", "dist"]) symlinkSync(resolve(name), join(copy, name));
}

/** The run gets a temporary directory inside the copy, because a test that is killed removes nothing. */
async function runTest(copy: string, args: string[], env: Record<string, string>, timeoutMs?: number) {
  const child = Bun.spawn([process.execPath, "test", "--bail", "--timeout", "600000", ...args], {
    cwd: copy,
    env: { ...process.env, ...env, TMPDIR: copy, UPDATE: undefined },
    stdout: "ignore",
    stderr: "pipe",
    timeout: timeoutMs,
    killSignal: "SIGKILL",
  });
  const [output, status] = await Promise.all([child.stderr.text(), child.exited]);
  return { output, hasPassed: status === 0, hasTimedOut: child.signalCode === "SIGKILL" };
}

/** Runs a test file with no mutant switched on. */
async function measure(copy: string, path: string): Promise<TestFile> {
  const [startMs, record] = [performance.now(), join(copy, "reached.json")];
  const args = ["--preload", "./test/mutations/record-coverage.ts", `./${path}`];
  const { output, hasPassed } = await runTest(copy, args, { REACHED_MUTANTS: record });
  if (!hasPassed) throw new Error(`Cannot judge the mutants: ${path} fails without any\n${output}`);
  return { path, durationMs: performance.now() - startMs, reached: new Set(await Bun.file(record).json()) };
}

async function judge(copy: string, { id }: Mutant, tests: readonly TestFile[]): Promise<Outcome> {
  const reaching = tests.filter(({ reached }) => reached.has(id));
  for (const { path, durationMs } of reaching) {
    // The limit is generous, so that a busy machine does not pass for an endless loop.
    const limitMs = 5 * durationMs + 10_000;
    const run = await runTest(copy, [`./${path}`], { __STRYKER_ACTIVE_MUTANT__: id }, Math.ceil(limitMs));
    if (!run.hasPassed) return run.hasTimedOut ? "timed out" : "killed";
  }
  return reaching.length > 0 ? "survived" : "not reached";
}

function shortened(code: string): string {
  const line = code.replace(/\s+/g, " ");
  return line.length > 100 ? `${line.slice(0, 97)}...` : line;
}

/** Prints each mutant that no test kills, and returns the line with the file's score. */
async function mutate(copy: string, source: string, lines: Lines | undefined): Promise<string> {
  const content = readFileSync(join(copy, source), "utf8");
  const { text, mutants } = await instrument(source, content, lines);
  if (mutants.length === 0) return `${source}: no mutants`;
  const given = listOf(process.env["TESTS"]).flatMap((path) => filesOf(path, "**/*.test.ts"));
  const paths = given.length > 0 ? given : testsOf(source);
  console.log(`${source}: ${mutants.length} mutants; tests: ${paths.join(", ") || "none, so set TESTS"}`);
  writeFileSync(join(copy, source), text);
  const tests: TestFile[] = [];
  for (const path of paths) tests.push(await measure(copy, path));
  tests.sort((a, b) => a.durationMs - b.durationMs);
  let killed = 0;
  for (const mutant of mutants) {
    const outcome = await judge(copy, mutant, tests);
    if (outcome === "killed" || outcome === "timed out") killed++;
    const change = `${shortened(mutant.original)}  ->  ${shortened(mutant.replacement)}`;
    if (outcome !== "killed") console.log(`${source}:${mutant.line}: ${outcome}: ${change}`);
  }
  writeFileSync(join(copy, source), content);
  const score = killed / mutants.length;
  if (score < scoreMin) process.exitCode = 1;
  return `${source}: ${killed} of ${mutants.length} mutants killed (${Math.floor(100 * score)}%)`;
}

const copy = mkdtempSync(join(tmpdir(), "kvraft-mutants-"));
process.on("exit", () => rmSync(copy, { recursive: true }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130));
prepareCopy(copy);
const scores: string[] = [];
for (const target of listOf(process.argv[2])) {
  const [, path, first, last = first] = target.match(/^(.*?)(?::(\d+)(?:-(\d+))?)?$/)!;
  const lines: Lines | undefined = first === undefined ? undefined : [Number(first), Number(last)];
  for (const source of filesOf(path, "**/*.ts")) scores.push(await mutate(copy, source, lines));
}
console.log(`\n${scores.join("\n")}`);

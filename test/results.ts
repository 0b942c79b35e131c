/**
 * The result of each test file, for each commit, in dist/test-results. `bun test/results.ts` reports on the present commit,
 * and fails unless each file has passed. With `--times`, it lists the wall time of each file's last run instead.
 */
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";

const directory = "dist/test-results";

async function pathOfCommit(): Promise<string> {
  const commit = await $`git describe --always --dirty --abbrev=12`.nothrow().quiet().text();
  return join(directory, `${commit.trim() || "unknown"}.tsv`);
}

/** Adds a line for each of `files`. `reports` has the JUnit reports of their run, which lack the files of a crashed process. */
export async function recordResults(files: string[], reports: string, hasPassed: boolean): Promise<void> {
  const xml = readdirSync(reports).map((name) => readFileSync(join(reports, name), "utf8"));
  // The suites of `describe` are indented further.
  const suites = xml.join().matchAll(/^ {2}<testsuite .*?file="(.*?)".*? failures="(\d+)".*? time="(.*?)"/gm);
  const found = new Map(Array.from(suites, ([, file, failures, seconds]) => [file, { failures, seconds }]));
  const kind = process.env["FRESH"] === "1" ? "search" : process.env["SLOW"] === "1" ? "slow" : "usual";
  const lines = files.map((file) => {
    const { failures = hasPassed ? "0" : "1", seconds = 0 } = found.get(file) ?? {};
    return `${file}\t${kind}\t${failures === "0" ? "pass" : "fail"}\t${Math.round(Number(seconds))}\n`;
  });
  mkdirSync(directory, { recursive: true });
  appendFileSync(await pathOfCommit(), lines.join(""));
}

/** A search can fail on an old fault, so its failure is listed apart. */
function verdictOf(runs: string[][]): string {
  const { search = [], usual = [], slow = [] } = Object.groupBy(runs, ([, kind]) => kind);
  const count = (some: string[][], wanted: string) => some.filter(([, , result]) => result === wanted).length;
  if (usual.length + slow.length === 0) return "not run";
  if ([usual, slow].some((some) => some.length > 0 && count(some, "pass") === 0)) return "failed";
  if (count([...usual, ...slow], "fail") > 0) return "flaky";
  return count(search, "fail") > 0 ? "failed in a search" : "passed";
}

type RunsByFile = Partial<Record<string, string[][]>>;

function printVerdicts(path: string, runs: RunsByFile): void {
  const files = [...new Bun.Glob("test/**/*.test.ts").scanSync()].sort();
  const byVerdict = Object.groupBy(files, (file) => verdictOf(runs[file] ?? []));
  for (const [verdict, some] of Object.entries(byVerdict))
    if (verdict !== "passed") for (const file of some) console.log(`${verdict}: ${file}`);
  const counts = Object.entries(byVerdict).map(([verdict, { length }]) => `${length} ${verdict}`);
  console.log(`${path}: ${counts.sort().join(", ")}`);
  if ("failed" in byVerdict || "not run" in byVerdict) process.exitCode = 1;
}

function printTimes(runs: RunsByFile): void {
  const times = Object.entries(runs).map(([file, some]) => ({ file, seconds: Number(some.at(-1)[3]) }));
  times.sort((a, b) => b.seconds - a.seconds);
  for (const { file, seconds } of times) console.log(`${`${seconds}`.padStart(4)} s  ${file}`);
}

if (import.meta.main) {
  const path = await pathOfCommit();
  const lines = existsSync(path) ? readFileSync(path, "utf8").trim().split("\n") : [];
  const runs = Object.groupBy(
    lines.map((line) => line.split("\t")),
    ([file]) => file,
  );
  if (process.argv.includes("--times")) printTimes(runs);
  else printVerdicts(path, runs);
}

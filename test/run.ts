/**
 * Usage: bun test/run.ts [--list] SELECTION. Chooses test files by their path and suffixes (see README.md), and runs each in
 * the way of its kind. The Makefile builds what a selection needs. `--list` only prints the files.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { drawsSeeds, hasSlowCases, isShortenedAtLanding, subjectOf } from "./parts.ts";
import { recordResults } from "./results.ts";

const { ONLY = "", LANES } = process.env;
const selection = process.argv.at(-1);
const all = [...new Bun.Glob("test/**/*.test.ts").scanSync()].sort();
const has = (file: string, ...suffixes: string[]) =>
  suffixes.some((suffix) => basename(file).includes(`.${suffix}.`));

function kindOf(file: string): string {
  if (file.startsWith("test/machines/")) return "machines";
  if (file.startsWith("test/e2e/outside/")) return "outside";
  if (file.startsWith("test/faults/sim/") || file.endsWith(".search.test.ts")) return "searches";
  if (/^test\/(e2e|faults\/chaos|faults\/programs)\//.test(file))
    return has(file, "serial") ? "serial" : "e2e";
  return "unit";
}

const ofKind = (...kinds: string[]) => all.filter((file) => kinds.includes(kindOf(file)));

const inVirtualTime = ofKind("unit").filter(
  (file) => /^test\/(unit|cluster)\//.test(file) && !has(file, "real", "long", "model", "release"),
);
const [fewWorlds, smoke] = ["test/faults/sim/few-worlds.test.ts", "test/e2e/smoke.test.ts"];
const quick = [...inVirtualTime, fewWorlds, smoke];
const rest = ofKind("unit", "e2e", "serial", "searches").filter((file) => !quick.includes(file));
const landing = [
  ...rest.filter((file) => !has(file, "release")),
  ...ofKind("outside").filter((file) => has(file, "landing")),
];
const isInCi = (file: string) => quick.includes(file) || landing.includes(file);

function filesOf(selection: string): string[] {
  const subject = /^part-(.*)/.exec(selection)?.[1];
  if (subject !== undefined)
    return all.filter((file) => subjectOf(file) === subject && (!isInCi(file) || hasSlowCases(file)));
  const selections = {
    quick: () => quick,
    rest: () => rest,
    landing: () => landing,
    unit: () => ofKind("unit"),
    e2e: () => ofKind("e2e", "serial"),
    searches: () => ofKind("searches"),
    outside: () => all.filter((file) => file.startsWith(`test/e2e/outside/${ONLY}`)),
    "test-machines": () => all.filter((file) => file.startsWith(`test/machines/${ONLY}`)),
    "more-seeds": () =>
      all.filter((file) => drawsSeeds(file) || (landing.includes(file) && isShortenedAtLanding(file))),
  };
  return selections[selection]?.() ?? all.filter((file) => file === selection);
}

/**
 * A test process ends too soon to gain from the last tier of the JIT, and has no spare core for the collector. Test files
 * share the code that is loaded and compiled already. The servers of test/e2e run without these variables.
 */
const bunTest = (timeoutMs: number, ...flags: string[]) => [
  ...["env", "BUN_JSC_useFTLJIT=0", "BUN_JSC_numberOfGCMarkers=1", "test/e2e/stock/with-debian-hosts"],
  ...[process.execPath, "test", "--no-isolate", "--timeout", `${timeoutMs}`, ...flags],
];

/** The outside tests of a landing are light and mostly wait, as those of test/e2e do. */
const lanes = LANES || (selection === "landing" ? "3" : "2");

/** The command of each kind, in the order in which they run. */
const commands = {
  unit: bunTest(120_000, "--parallel=2"),
  e2e: bunTest(120_000, "--parallel=3"),
  serial: bunTest(120_000),
  outside: ["test/e2e/outside/run-files", lanes, ...bunTest(600_000)],
  searches: ["nice", ...bunTest(5_400_000, "--parallel=2")],
  machines: bunTest(1_800_000),
};

/** Resolves with whether the command has succeeded. */
async function succeeds(command: string[]): Promise<boolean> {
  return (
    (await Bun.spawn(command, { env: process.env, stdio: ["inherit", "inherit", "inherit"] }).exited) === 0
  );
}

/** Runs test files, and records the result of each. */
async function run(command: string[], files: string[]): Promise<boolean> {
  const reports = mkdtempSync(join(tmpdir(), "kvraft-reports-"));
  const flags = ["--reporter=junit", `--reporter-outfile=${reports}/report.xml`];
  const hasPassed = await succeeds([...command, ...flags, ...files.map((file) => `./${file}`)]);
  await recordResults(files, reports, hasPassed);
  rmSync(reports, { recursive: true });
  return hasPassed;
}

/** Goes on after a failure, so that one run shows all failures. */
async function runInTurn(files: string[], launcher: string[] = []): Promise<boolean> {
  let hasPassed = true;
  for (const [kind, command] of Object.entries(commands)) {
    const own = files.filter((file) => kindOf(file) === kind);
    if (own.length > 0 && !(await run([...launcher, "test/timed", kind, ...command], own))) hasPassed = false;
  }
  return hasPassed;
}

/** The searches only compute, so they fill the time in which the other tests wait. Their output comes in one piece. */
async function runBesideSearches(files: string[]): Promise<boolean> {
  const buffered = [
    "bash",
    "-c",
    'output=$("$@" 2>&1); status=$?; printf "%s\\n" "$output"; exit $status',
    "-",
  ];
  const { true: searches = [], false: others = [] } = Object.groupBy(
    files,
    (file) => kindOf(file) === "searches",
  );
  return (await Promise.all([runInTurn(others), runInTurn(searches, buffered)])).every(Boolean);
}

/** A test repeats an installation that has failed here. */
const installAhead = (...launcher: string[]) =>
  succeeds([
    ...launcher,
    "test/timed",
    "installations",
    process.execPath,
    "test/e2e/outside/install-ahead.ts",
  ]);

async function runSelection(selection: string, files: string[]): Promise<boolean> {
  // The simulator changes classes of the product, so its worlds get a process of their own.
  if (selection === "quick")
    return (
      (await run(commands.unit, inVirtualTime)) &&
      (await run(commands.serial, [fewWorlds])) &&
      run(commands.serial, [smoke])
    );
  if (selection === "rest") return runBesideSearches(files);
  if (selection === "landing") {
    process.env["LANDING"] = "1";
    return (await Promise.all([runBesideSearches(files), installAhead("nice")]))[0];
  }
  if (!selection.startsWith("part-")) return runInTurn(files);
  if (files.some((file) => kindOf(file) === "outside")) await installAhead();
  const hasPassed = await runInTurn(files.filter((file) => !hasSlowCases(file)));
  process.env["SLOW"] = "1";
  return (await runInTurn(files.filter(hasSlowCases))) && hasPassed;
}

const files = filesOf(selection);
if (files.length === 0) {
  console.error("Cannot run the tests: no test file matches");
  process.exitCode = 1;
} else if (process.argv.includes("--list")) console.log(files.join("\n"));
else if (!(await runSelection(selection, files))) process.exitCode = 1;

/**
 * Usage: bun test/run.ts [--list] SELECTION. Chooses test files by their path and suffixes (see README.md), and runs each in
 * the way of its kind. The Makefile builds what a selection needs. `--list` only prints the files.
 */
import { readFileSync } from "node:fs";
import { basename } from "node:path";

const { ONLY = "", LANES } = process.env;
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
/** Every `count`-th file, from the `number`-th on. */
const share = (number: number, count: number, files: string[]) =>
  files.filter((_, at) => (at + 1) % count === number % count);

const inVirtualTime = ofKind("unit").filter(
  (file) => /^test\/(unit|cluster)\//.test(file) && !has(file, "real", "long", "model", "release"),
);
const [fewWorlds, smoke] = ["test/faults/sim/few-worlds.test.ts", "test/e2e/smoke.test.ts"];
const quick = [...inVirtualTime, fewWorlds, smoke];
const rest = ofKind("unit", "e2e", "serial", "searches").filter((file) => !quick.includes(file));
const kubelet = "test/machines/kubernetes.test.ts";
/** With SLOW=1 these files have further tests or larger cases. The others only repeat more. */
const slow = () =>
  all.filter(
    (file) =>
      kindOf(file) !== "machines" && /\b(SLOW|isThorough|olderReleases)\b/.test(readFileSync(file, "utf8")),
  );

function filesOf(selection: string): string[] {
  const [, name, number] = /^(.*?)(?:-(\d))?$/.exec(selection);
  const selections = {
    quick: () => quick,
    rest: () => rest,
    landing: () => [
      ...rest.filter((file) => !has(file, "release")),
      ...ofKind("outside").filter((file) => has(file, "landing")),
    ],
    unit: () => ofKind("unit"),
    e2e: () => ofKind("e2e", "serial"),
    searches: () => ofKind("searches"),
    outside: () =>
      number
        ? share(Number(number), 3, ofKind("outside"))
        : all.filter((file) => file.startsWith(`test/e2e/outside/${ONLY}`)),
    slow: () => share(Number(number), 4, slow()),
    "test-machines": () => all.filter((file) => file.startsWith(`test/machines/${ONLY}`)),
    machines: () => ofKind("machines").filter((file) => file !== kubelet),
    kubelet: () => [kubelet],
  };
  return selections[name]?.() ?? all.filter((file) => file === selection);
}

/**
 * A test process ends too soon to gain from the last tier of the JIT, and has no spare core for the collector. Test files
 * share the code that is loaded and compiled already. The servers of test/e2e run without these variables.
 */
const bunTest = (timeoutMs: number, ...flags: string[]) => [
  ...["env", "BUN_JSC_useFTLJIT=0", "BUN_JSC_numberOfGCMarkers=1", "test/e2e/stock/with-debian-hosts"],
  ...[process.execPath, "test", "--no-isolate", "--timeout", `${timeoutMs}`, ...flags],
];

/** The command of each kind, in the order in which they run. */
const commands = {
  unit: bunTest(120_000, "--parallel=2"),
  e2e: bunTest(120_000, "--parallel=3"),
  serial: bunTest(120_000),
  outside: ["test/e2e/outside/run-files", LANES || "2", ...bunTest(600_000)],
  searches: ["nice", ...bunTest(5_400_000, "--parallel=2")],
  machines: bunTest(1_800_000),
};

/** Resolves with whether the command has succeeded. */
async function run(command: string[], files: string[] = []): Promise<boolean> {
  const words = [...command, ...files.map((file) => `./${file}`)];
  return (
    (await Bun.spawn(words, { env: process.env, stdio: ["inherit", "inherit", "inherit"] }).exited) === 0
  );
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
  run([...launcher, "test/timed", "installations", process.execPath, "test/e2e/outside/install-ahead.ts"]);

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
  if (/^(outside|slow)-/.test(selection)) await installAhead();
  if (selection.startsWith("slow-")) process.env["SLOW"] = "1";
  return runInTurn(files);
}

const selection = process.argv.at(-1);
const files = filesOf(selection);
if (files.length === 0) {
  console.error("Cannot run the tests: no test file matches");
  process.exitCode = 1;
} else if (process.argv.includes("--list")) console.log(files.join("\n"));
else if (!(await runSelection(selection, files))) process.exitCode = 1;

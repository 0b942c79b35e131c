/**
 * Verifies a closed store without changing it. Reads MANIFEST and every row of every file, and checks that a lookup would
 * find each key. Unlike `Store.open`, it continues after corruption and reports all of it.
 */
import type { Disk } from "../../env/disk/disk.ts";
import { withFile } from "../../env/disk/with-file.ts";
import type { Tables } from "../../env/tables/tables.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { KvraftError, problemOf } from "../../lib/error.ts";
import type { ExaminationProgress, Finding } from "../../lib/examination.ts";
import {
  isRunName,
  lockPath,
  manifestPath,
  manifestTemporaryPath,
  runName,
  runPath,
} from "../directory-names.ts";
import { filesOf, type Manifest, type RunState, readManifest, type TableFile } from "../manifest.ts";
import { printableKey } from "../printable-key.ts";
import { metaBlocks } from "../run/table-footer.ts";
import { checkTable } from "./check-table.ts";

/** A summary of MANIFEST. */
export interface StoreSummary {
  readonly sequence: number;
  readonly applied: Manifest["applied"];
  readonly logStart: Manifest["logStart"];
  readonly runs: number;
  readonly files: number;
  readonly rows: number;
  readonly bytes: number;
  /** Number of merges that have begun and are not complete. The store continues them after the next open. */
  readonly merges: number;
}

export interface StoreCheck {
  readonly findings: readonly Finding[];
  /** Files that a crash has left over. The next open removes them. */
  readonly leftovers: readonly string[];
  /** Unrelated files in the store's directory: a store never creates files with such names. */
  readonly strangers: readonly string[];
  /** Undefined if MANIFEST is missing or cannot be read. */
  readonly store: StoreSummary | undefined;
}

export interface CheckEnv {
  readonly disk: Disk;
  readonly tables: Tables;
}

/**
 * Checks the store in a directory. Yields the progress in bytes, and returns the corruption in `findings`. Throws only if
 * the directory cannot be listed.
 * A repaired store may have lost writes. So it counts as corrupt, unless `acceptsRepaired` is true.
 */
export function* checkStore(
  env: CheckEnv,
  directory: string,
  acceptsRepaired = false,
): Generator<ExaminationProgress, StoreCheck> {
  const findings: Finding[] = [];
  const names = env.disk.list(directory);
  const manifest = findManifest(env.disk, directory, names, findings);
  if (manifest !== undefined) {
    if (manifest.isRepaired === true && !acceptsRepaired)
      findings.push({
        code: "CORRUPTION",
        file: manifestPath(directory),
        found: "a store that was repaired",
        wanted: "a store with all confirmed writes",
      });
    checkRuns(manifest, directory, findings);
    yield* checkFiles(env, directory, manifest, findings);
  }
  return { findings, ...othersOf(directory, names, manifest), store: manifest && summaryOf(manifest) };
}

/**
 * Runs `checkStore` to its end, and returns the corruption found. An earlier repair of the store does not count as
 * corruption, even though the repair may have lost writes.
 */
export function findingsOf(env: CheckEnv, directory: string): readonly Finding[] {
  const check = checkStore(env, directory, true);
  for (;;) {
    const step = check.next();
    if (step.done === true) return step.value.findings;
  }
}

function findManifest(
  disk: Disk,
  directory: string,
  names: readonly string[],
  findings: Finding[],
): Manifest | undefined {
  const file = manifestPath(directory);
  const runs = names.filter(isRunName).length;
  try {
    return readManifest(disk, directory);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const wanted = error.code === "FORMAT" ? "a format that this program knows" : "an intact MANIFEST";
    if (error.code !== "NOT_FOUND")
      findings.push({ code: error.code, file, found: problemOf(error), wanted });
    // A missing MANIFEST is corruption only if the directory has `.run` files. Otherwise there is simply no store here.
    else if (runs > 0)
      findings.push({
        code: "CORRUPTION",
        file,
        found: "no such file",
        wanted: `the MANIFEST of ${runs === 1 ? "the run" : `the ${runs} runs`} beside it`,
      });
    return undefined;
  }
}

function summaryOf(manifest: Manifest): StoreSummary {
  const files = filesOf(manifest);
  return {
    sequence: manifest.sequence,
    applied: manifest.applied,
    logStart: manifest.logStart,
    runs: manifest.runs.length,
    files: files.length,
    rows: files.reduce((sum, file) => sum + file.rows, 0),
    bytes: files.reduce((sum, file) => sum + file.bytes, 0),
    merges: manifest.merges.length,
  };
}

/**
 * Finds the files that MANIFEST does not list. `leftovers` come from a crash; `strangers` do not belong to the store.
 * If MANIFEST is unreadable, any `.run` file may hold live data, so none of them counts as a leftover.
 */
function othersOf(
  directory: string,
  names: readonly string[],
  manifest: Manifest | undefined,
): Pick<StoreCheck, "leftovers" | "strangers"> {
  const leftovers: string[] = [];
  const strangers: string[] = [];
  const known = new Set(manifest && filesOf(manifest).map((file) => runPath(directory, file.number)));
  known.add(manifestPath(directory));
  for (const name of names) {
    const path = `${directory}/${name}`;
    // Match `lockPath` as a prefix, because on some systems the lock consists of several files.
    if (known.has(path) || path.startsWith(lockPath(directory))) continue;
    if (path === manifestTemporaryPath(directory)) leftovers.push(path);
    else if (!isRunName(name)) strangers.push(path);
    else if (manifest !== undefined) leftovers.push(path);
  }
  return { leftovers, strangers };
}

// ---- Checking that MANIFEST is consistent ----

/**
 * Reports inconsistencies within MANIFEST, such as duplicate file numbers. MANIFEST's checksum was already verified, so
 * an inconsistency indicates a bug rather than disk corruption.
 */
function checkRuns(manifest: Manifest, directory: string, findings: Finding[]): void {
  const { runs, merges, nextNumber, applied, logStart, sequence, historyFloor } = manifest;
  const find = (found: string, wanted: string) =>
    findings.push({ code: "CORRUPTION", file: manifestPath(directory), found, wanted });
  const numbers = [...runs.map(({ id }) => id), ...filesOf(manifest).map((file) => file.number)];
  if (logStart.index > applied.index || logStart.term > applied.term)
    find(
      `an installed state up to entry ${logStart.index} of term ${logStart.term}`,
      `at most the applied entry, ${applied.index} of term ${applied.term}`,
    );
  if (historyFloor > sequence)
    find(`the history floor ${historyFloor}`, `at most the last sequence number, ${sequence}`);
  for (const number of duplicatesOf(numbers))
    find(`the number ${number} twice`, "a different number for each run and file");
  for (const number of numbers)
    if (number >= nextNumber) find(`the number ${number}`, `numbers below the next one, ${nextNumber}`);
  for (const run of runs) checkParts(run, find);
  for (const { inputs, output } of merges) {
    const from = Math.max(...inputs.map((id) => runs.findIndex((run) => run.id === id)));
    const into = runs.findIndex((run) => run.id === output);
    const areThere = into >= 0 && inputs.every((id) => runs.some((run) => run.id === id));
    if (!areThere || from >= into)
      find(
        `a merge of runs ${inputs.join(", ")} into run ${output}`,
        "existing runs, with the output after the inputs",
      );
    else checkMerge(inputs, runs, runs[into]!, find);
  }
}

type Find = (found: string, wanted: string) => void;

function checkParts({ id, parts }: RunState, find: Find): void {
  for (const [at, { file, from }] of parts.entries()) {
    const name = runName(file.number);
    if (compareBytes(file.smallest, file.largest) > 0 || (from && compareBytes(from, file.largest) > 0))
      find(`no key between the ends of "${name}"`, "files with keys");
    const next = parts[at + 1]?.file;
    if (next !== undefined && compareBytes(file.largest, next.smallest) >= 0)
      find(
        `"${name}" up to ${printableKey(file.largest)} and "${runName(next.number)}" from ` +
          `${printableKey(next.smallest)} on, both in run ${id}`,
        "files of a run that do not overlap",
      );
  }
}

/**
 * Checks an unfinished merge. A merge moves keys from the input runs to the output run in ascending order. So every key that
 * is still in an input run must be greater than the last key of the output run.
 */
function checkMerge(
  inputs: readonly number[],
  runs: readonly RunState[],
  output: RunState,
  find: Find,
): void {
  const moved = output.parts.at(-1)?.file.largest;
  if (moved === undefined) return;
  for (const run of runs) {
    const first = run.parts[0];
    if (!inputs.includes(run.id) || first === undefined) continue;
    if (compareBytes(first.from ?? first.file.smallest, moved) <= 0)
      find(
        `run ${run.id} from ${printableKey(first.from ?? first.file.smallest)} on, while it is merged into run ` +
          `${output.id}, which goes up to ${printableKey(moved)}`,
        "each key in only one of the two runs",
      );
  }
}

function duplicatesOf(numbers: readonly number[]): Set<number> {
  const seen = new Set<number>();
  const duplicates = new Set<number>();
  for (const number of numbers) {
    if (seen.has(number)) duplicates.add(number);
    seen.add(number);
  }
  return duplicates;
}

// ---- Checking the table files ----

function* checkFiles(
  { disk, tables }: CheckEnv,
  directory: string,
  manifest: Manifest,
  findings: Finding[],
): Generator<ExaminationProgress> {
  const files = filesOf(manifest);
  const total = files.reduce((sum, file) => sum + file.bytes, 0);
  let before = 0;
  for (const file of files) {
    const path = runPath(directory, file.number);
    if (isThere(disk, path, file, findings))
      for (const blocks of checkTable(tables, path, file, manifest.sequence, findings))
        yield { done: before + Math.round((file.bytes * blocks) / file.blocks), total };
    before += file.bytes;
    yield { done: before, total };
  }
}

/** Checks that a file exists and has the right size. Returns whether its blocks can be checked. */
function isThere(disk: Disk, path: string, file: TableFile, findings: Finding[]): boolean {
  const { bytes, blocks } = file;
  const find = (found: string, wanted: string, code: Finding["code"] = "CORRUPTION") =>
    findings.push({ code, file: path, found, wanted });
  try {
    if (!disk.exists(path)) {
      find("no such file", "the file that MANIFEST names");
      return false;
    }
    const found = withFile(disk, path, (file) => file.size());
    if (found !== bytes) find(`${found} bytes`, `${bytes} bytes, as MANIFEST says`);
    if (blocks > metaBlocks) return found > 0;
    find(`${blocks} blocks, as MANIFEST says`, `more than ${metaBlocks}`);
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    find(problemOf(error), "a file that can be read", error.code);
  }
  return false;
}

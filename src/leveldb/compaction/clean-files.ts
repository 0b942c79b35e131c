import { compareBytes } from "../../lib/bytes.ts";
import { hashKey } from "../../lib/key-hash.ts";
import type { RunState, TableFile } from "../manifest.ts";
import { RunSource } from "../run/run-source.ts";
import { sectionNames } from "../run/split.ts";
import type { Table } from "../run/table.ts";
import { bytesOfRun } from "./space-estimate.ts";

/** The search pauses after so many rows or bytes. */
const rowsPerStep = 512;
const bytesPerStep = 1024 * 1024;

/**
 * Returns the numbers of the oldest run's files that a merge would write as they are: they have no garbage, and no newer run
 * has one of their keys. It reads the newer runs, so it finds none if these are the larger part.
 */
export function* findCleanFiles(
  runs: readonly RunState[],
  historyFloor: number,
  open: (file: TableFile) => Table,
): Generator<undefined, ReadonlySet<number>, undefined> {
  const [oldest, newer] = [runs.at(-1), runs.slice(0, -1)];
  if (oldest === undefined || newer.reduce((sum, run) => sum + bytesOfRun(run), 0) > bytesOfRun(oldest))
    return new Set();
  const clean = new Set<Table>();
  const tables: Table[] = [];
  try {
    for (const { file } of oldest.parts) {
      const table = open(file);
      tables.push(table);
      if (!mayHaveGarbage(table, historyFloor)) clean.add(table);
      yield;
    }
    for (const { parts } of newer)
      yield* dropShared(new RunSource(parts, open, { skipsOlder: true, isLazy: true }), tables, clean);
    return new Set([...clean].map(({ file }) => file.number));
  } finally {
    for (const table of tables) table.release();
  }
}

function mayHaveGarbage({ file, footer }: Table, historyFloor: number): boolean {
  // `aging` is only an estimate, so any such rows count once the floor reaches the file. A sampled tombstone has the size 0.
  return (file.aging.length > 0 && footer.sequenceMin <= historyFloor) || footer.sample.bytes.includes(0);
}

/** Removes from `clean` each of the sorted `tables` that shares a key with `source`. Then closes `source`. */
function* dropShared(
  source: RunSource,
  tables: readonly Table[],
  clean: Set<Table>,
): Generator<undefined, void, undefined> {
  try {
    for (let [at, rows, bytes] = [0, 0, 0]; source.isValid && clean.size > 0; source.advance()) {
      bytes += source.recordEnd - source.keyStart;
      if (++rows === rowsPerStep || bytes >= bytesPerStep) {
        [rows, bytes] = [0, 0];
        yield;
      }
      const key = source.bytes.subarray(source.keyStart, source.keyEnd);
      while (at < tables.length && compareBytes(tables[at]!.file.largest, key) < 0) at++;
      const table = tables[at];
      if (table === undefined) return;
      if (!clean.has(table) || compareBytes(key, table.file.smallest) < 0 || !table.mayContain(hashKey(key)))
        continue;
      if (sectionNames.some((name) => table.heads[name].find(key, Infinity, false) !== undefined))
        clean.delete(table);
    }
  } finally {
    source.close();
  }
}

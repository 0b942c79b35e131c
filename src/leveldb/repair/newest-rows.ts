import { compareBytes, compareRange } from "../../lib/bytes.ts";
import type { RunPart, TableFile } from "../manifest.ts";
import { isTombstoneAt } from "../record.ts";
import type { RowSource } from "../run/row-stream.ts";
import { RunSource } from "../run/run-source.ts";
import type { Table } from "../run/table.ts";

/**
 * Yields the newest row of each key in `files`, omitting deleted keys. Unlike `Merge`, it accepts files in any order, so
 * a repair can use it when MANIFEST is lost. Each row is valid until the next one is requested.
 */
export function* newestRows(
  files: readonly TableFile[],
  open: (file: TableFile) => Table,
): IterableIterator<RowSource> {
  const sources: RunSource[] = [];
  try {
    for (const parts of runsOf(files)) sources.push(new RunSource(parts, open));
    for (let first = firstOf(sources); first !== undefined; first = firstOf(sources)) {
      if (!isTombstoneAt(first.bytes, first.keyEnd)) yield first;
      const key = first.bytes.slice(first.keyStart, first.keyEnd);
      for (const source of sources)
        while (source.isValid && compareRange(source.bytes, source.keyStart, source.keyEnd, key) === 0)
          source.advance();
    }
  } finally {
    for (const source of sources) source.close();
  }
}

/**
 * Groups the files into runs, so that no two files of a run overlap. Uses as few runs as possible, because a merge needs
 * one open file for each run, and compares all runs for each key.
 */
function runsOf(files: readonly TableFile[]): RunPart[][] {
  const runs: RunPart[][] = [];
  for (const file of files.toSorted((a, b) => compareBytes(a.smallest, b.smallest))) {
    const run = runs.find((parts) => compareBytes(parts.at(-1)!.file.largest, file.smallest) < 0);
    if (run === undefined) runs.push([{ file, from: undefined }]);
    else run.push({ file, from: undefined });
  }
  return runs;
}

/** Returns the source whose current row has the smallest key. If keys are equal, the newest version wins. */
function firstOf(sources: readonly RowSource[]): RowSource | undefined {
  let first: RowSource | undefined;
  for (const source of sources)
    if (source.isValid && (first === undefined || isBefore(source, first))) first = source;
  return first;
}

function isBefore(a: RowSource, b: RowSource): boolean {
  const order = compareRange(a.bytes, a.keyStart, a.keyEnd, b.bytes.subarray(b.keyStart, b.keyEnd));
  return order < 0 || (order === 0 && a.sequence > b.sequence);
}

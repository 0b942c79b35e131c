/**
 * Rearranges runs for `Store.compactRange`. A merge takes only whole runs, so the key range is first isolated:
 *
 * 1. Split each file whose key range crosses a boundary of the range. A run has at most two such files.
 * 2. Move the files inside the range into separate runs. Put these runs last in the run list, where the oldest runs are.
 * 3. Merge these runs into one.
 * 4. Concatenate the result with the run before it in the list, if their files do not overlap.
 *
 * Step 2 reorders runs, but the order of two runs matters only if they share a key. Files inside the range share no key with
 * files outside it. So no step changes the store's content, and a crash at any point is safe.
 */
import { type Bytes, compareBytes, compareRange } from "../../lib/bytes.ts";
import type { RunPart, RunState } from "../manifest.ts";
import type { RunSource } from "../run/run-source.ts";
import type { RunWriter } from "../run/run-writer.ts";

/** The keys from `begin` to `end`. Both are included, and undefined means no limit. */
export interface CompactedRange {
  readonly begin: Bytes | undefined;
  readonly end: Bytes | undefined;
  /** Whether files that would not change count as outside of the range (clean-files.ts). */
  readonly sparesCleanFiles?: boolean;
}

/** The worker's progress on one `compactRange` request. */
export interface Compaction {
  readonly range: CompactedRange;
  /**
   * The number of sorted runs that the store had when the compaction started. The compaction ignores runs that are added
   * later. Otherwise it might never end while writes continue.
   */
  runs?: number;
  /** Whether the merge of the files inside `range` has been started. */
  hasMerge?: boolean;
  search?: Generator<undefined, ReadonlySet<number>, undefined> | undefined;
  /** The id of the run with the clean files. */
  spared?: number | undefined;
}

/** Whether any file of these runs may contain a key in `range`. */
export function touchesRange(runs: readonly RunState[], range: CompactedRange): boolean {
  return runs.some(({ parts }) =>
    parts.some(({ file }) => sideOf(range, file.smallest) <= 0 && sideOf(range, file.largest) >= 0),
  );
}

/** Returns a file whose keys straddle a boundary of `range`; undefined if there is none. */
export function crossingPart(runs: readonly RunState[], range: CompactedRange): RunPart | undefined {
  return runs
    .flatMap(({ parts }) => parts)
    .find(({ file }) => sideOf(range, file.smallest) !== sideOf(range, file.largest));
}

/**
 * Copies all rows from `source` to `writer`, and closes `source`. Starts a new file where the keys enter `range` and where
 * they leave it, so that each file is entirely inside or outside the range.
 */
export function cutRows(source: RunSource, range: CompactedRange, writer: RunWriter): void {
  try {
    for (let lastSide = -1; source.isValid; source.advance()) {
      const { bytes, keyStart, keyEnd, recordEnd, sequence } = source;
      const side = sideOf(range, bytes, keyStart, keyEnd);
      if (side !== lastSide) writer.endFile();
      lastSide = side;
      writer.add(bytes, keyStart, keyEnd, recordEnd, sequence);
    }
    writer.endFile();
  } finally {
    writer.abandon();
    source.close();
  }
}

/** Splits each run in two: the files inside `range`, and those outside. No file may straddle a boundary of `range`. */
export function divideRuns(
  runs: readonly RunState[],
  range: CompactedRange,
  spared: ReadonlySet<number>,
  nextNumber: () => number,
): { outside: RunState[]; inside: RunState[] } {
  const outside: RunState[] = [];
  const inside: RunState[] = [];
  const isInside = ({ file }: RunPart): boolean =>
    sideOf(range, file.smallest) === 0 && !spared.has(file.number);
  for (const { id, parts } of runs) {
    const within = parts.filter(isInside);
    const others = parts.filter((part) => !isInside(part));
    if (within.length > 0) inside.push({ id, parts: within });
    if (others.length > 0) outside.push({ id: nextNumber(), parts: others });
  }
  return { outside, inside };
}

/**
 * Concatenates the two oldest runs into one, if their files do not overlap. Otherwise the run `spared`, which shares no key
 * with the merged one, becomes the oldest again. Requires that no merge is under way.
 */
export function joinOldest(runs: readonly RunState[], spared: number | undefined): readonly RunState[] {
  const [newer, older] = runs.slice(-2);
  if (newer === undefined || older === undefined) return runs;
  const parts = [...newer.parts, ...older.parts].sort((a, b) =>
    compareBytes(a.file.smallest, b.file.smallest),
  );
  const overlaps = parts.some(
    ({ file }, at) => at > 0 && compareBytes(parts[at - 1]!.file.largest, file.smallest) >= 0,
  );
  if (!overlaps) return [...runs.slice(0, -2), { id: older.id, parts }];
  return newer.id === spared ? [...runs.slice(0, -2), older, newer] : runs;
}

/** Returns -1 for a key before the range, 0 for a key in the range, and 1 for a key after the range. */
function sideOf({ begin, end }: CompactedRange, bytes: Bytes, keyStart = 0, keyEnd = bytes.length): number {
  if (begin !== undefined && compareRange(bytes, keyStart, keyEnd, begin) < 0) return -1;
  return end !== undefined && compareRange(bytes, keyStart, keyEnd, end) > 0 ? 1 : 0;
}

/**
 * The limits on space amplification: the size of all files divided by the size of the live data. At a limit of R, merges
 * write up to 1 / (R - 1) bytes for each byte that is overwritten: 10 at the lowest limit, and 1 at the highest.
 */
export const spaceRatiosMax = { low: 1.1, usual: 1.5, high: 2 } as const;
export type GarbageTolerance = keyof typeof spaceRatiosMax;

/** The properties of a run that `pickMerge` compares. */
export interface RunSize {
  readonly bytes: number;
  /** An estimate of the bytes that a merge with all newer runs would drop from this run. */
  readonly garbageBytes: number;
  /** The bytes that become garbage when the history is dropped, whatever newer runs hold (run/aging.ts). */
  readonly historyBytes: number;
  /** Whether the run is an input or the output of a merge that is under way. */
  readonly isMerging: boolean;
}

export interface MergeGoals {
  /**
   * A merge begins if there are more runs than this, unless one is already under way. A read may have to search every run,
   * so their number must stay low.
   */
  readonly runsMax: number;
  /** One of `spaceRatiosMax`. */
  readonly spaceRatioMax: number;
  /** How many of the newest runs scans want merged (hidden-rows.ts). */
  readonly wantedRuns?: number;
}

/** A group of adjacent runs: index `from` is included, index `to` is not. Index 0 is the newest run. */
export interface MergeRange {
  readonly from: number;
  readonly to: number;
}

/**
 * The smallest number of runs of similar size that `pickMerge` merges. With fewer runs in each merge, the same rows would
 * be rewritten too often.
 */
const mergeRunsMin = 8;
/**
 * Merges prefer adjacent runs of similar size. A group of runs counts as similar if no run has more than this fraction of
 * the group's bytes. This avoids rewriting a large run only to add a few small ones.
 */
const largestPart = 1 / 4;

/** With this fraction of the tolerated garbage, a merge for space will soon rewrite whatever another merge writes now. */
const nearPart = 1 / 3;

/** A merge for space leaves out the oldest runs only if it still drops this fraction of the garbage. */
const dirtyPartMin = 3 / 4;

/**
 * The approximate maximum number of files in a run that a merge writes. A large merge writes larger files instead of more
 * files. This limits the number of open files.
 */
export const filesPerRun = 64;

/**
 * Chooses the adjacent runs to merge next; undefined if no merge is needed. The first matching rule wins:
 *
 * 1. Too much garbage: merge the newest runs that have most of it. A lone run is merged, too. Cold data stays where it is.
 * 2. Eight or more adjacent runs, none larger than a quarter of their total size: merge these.
 * 3. More than `runsMax` runs: merge enough adjacent runs to get down to `runsMax`. Choose those with the fewest bytes.
 * 4. Scans pass many hidden rows: merge the runs that they want.
 *
 * Rules 1, 3 and 4 apply only while no merge is running, because a running merge may solve the problem.
 *
 * With the highest tolerance for garbage and at most `runsMax` runs, rule 2 saves writes: it waits if rule 1 will soon
 * apply, and it does not merge hot runs with the cold ones below them.
 *
 * Write amplification: if the store is S times the size of a memtable, rule 2 rewrites each row about log8(S) times, and at
 * worst log4(S) times.
 */
export function pickMerge(runs: readonly RunSize[], aims: MergeGoals): MergeRange | undefined {
  const isQuiet = runs.every((run) => !run.isMerging);
  const { liveBytes, garbageBytes } = totalOf(runs);
  if (isQuiet && liveBytes + garbageBytes > aims.spaceRatioMax * liveBytes)
    return { from: 0, to: dirtyUntil(runs) };
  const mayWait = aims.spaceRatioMax >= spaceRatiosMax.high && runs.length <= aims.runsMax;
  const isSpaceMergeNear = garbageBytes > nearPart * (aims.spaceRatioMax - 1) * liveBytes;
  for (const range of mayWait && isSpaceMergeNear ? [] : freeRanges(runs, mayWait)) {
    for (let from = range.from; from + mergeRunsMin <= range.to; from++) {
      const to = similarUntil(runs, from, range.to);
      if (to !== undefined) return { from, to };
    }
  }
  if (!isQuiet) return undefined;
  if (runs.length > aims.runsMax) return cheapest(runs, Math.max(2, runs.length - aims.runsMax + 1));
  return aims.wantedRuns ? { from: 0, to: aims.wantedRuns } : undefined;
}

function totalOf(runs: readonly RunSize[]): { liveBytes: number; garbageBytes: number } {
  const garbageBytes = runs.reduce((sum, run) => sum + run.garbageBytes, 0);
  return { liveBytes: runs.reduce((sum, run) => sum + run.bytes, 0) - garbageBytes, garbageBytes };
}

/** Returns how many of the newest runs to merge: those that free the most for each written byte, and most of the garbage. */
function dirtyUntil(runs: readonly RunSize[]): number {
  const all = totalOf(runs);
  let [until, best] = [runs.length, all];
  for (let to = runs.length - 1; to > 1; to--) {
    const newest = totalOf(runs.slice(0, to));
    if (newest.garbageBytes < dirtyPartMin * all.garbageBytes) break;
    if (newest.garbageBytes * best.liveBytes > best.garbageBytes * newest.liveBytes)
      [until, best] = [to, newest];
  }
  return until;
}

/** Whether most of the run has been overwritten. Its size then says nothing about what a merge will leave of it. */
function isHot({ bytes, garbageBytes, historyBytes }: RunSize): boolean {
  return Math.max(garbageBytes, historyBytes) > bytes / 2;
}

/**
 * Returns the longest ranges of adjacent runs that are not being merged. With `sparesCold`, a range also ends after the
 * oldest hot run.
 */
function freeRanges(runs: readonly RunSize[], sparesCold: boolean): MergeRange[] {
  const coldFrom = sparesCold ? runs.findLastIndex(isHot) + 1 : 0;
  const ranges: MergeRange[] = [];
  for (const [at, { isMerging }] of runs.entries()) {
    if (isMerging) continue;
    const continues = at !== coldFrom && ranges.at(-1)?.to === at;
    ranges.push({ from: continues ? ranges.pop()!.from : at, to: at + 1 });
  }
  return ranges;
}

/**
 * Finds the longest group of adjacent runs that starts at index `from` and is worth merging. The group needs at least
 * `mergeRunsMin` runs, and no run may have more than `largestPart` of the group's bytes. Returns the index after the group's
 * last run, or undefined if there is no such group.
 */
function similarUntil(runs: readonly RunSize[], from: number, limit: number): number | undefined {
  let total = 0;
  let largest = 0;
  let until: number | undefined;
  for (let at = from; at < limit; at++) {
    total += runs[at]!.bytes;
    largest = Math.max(largest, runs[at]!.bytes);
    if (at + 1 - from >= mergeRunsMin && largest <= total * largestPart) until = at + 1;
  }
  return until;
}

function cheapest(runs: readonly RunSize[], width: number): MergeRange {
  let best = 0;
  let bestTotal = Infinity;
  for (let from = 0; from + width <= runs.length; from++) {
    let total = 0;
    for (let at = from; at < from + width; at++) total += runs[at]!.bytes;
    if (total < bestTotal) {
      best = from;
      bestTotal = total;
    }
  }
  return { from: best, to: best + width };
}

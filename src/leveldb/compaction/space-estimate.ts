import { filesOf, type Manifest, type RunState, type TableFile } from "../manifest.ts";
import { agedBytes } from "../run/aging.ts";
import { estimateGarbage, type FileSample, passedPart } from "../run/key-sample.ts";

/**
 * The store estimates its garbage from a sample of about one key in 256. This is the minimum number of sampled keys for a
 * reliable estimate. With fewer, the estimate assumes the worst case (`hiddenAtWorst`).
 */
const samplesMin = 16;
/**
 * A store with too much garbage throttles writes, so that merges can catch up. Small stores are never throttled. A store is
 * large enough for throttling if it has at least `samplesToThrottleMin` sampled keys (one key in 256 is sampled), or at
 * least `agedBytesToThrottleMin` bytes of obsolete versions.
 */
const samplesToThrottleMin = 64;
const agedBytesToThrottleMin = 64 * 1024 * 1024;

export interface SpaceEstimate {
  /** Space amplification: the size of all files divided by the size of the readable data. 1 means no garbage. */
  readonly ratio: number;
  /** For each run's id, the bytes that a merge with all newer runs would drop from it. */
  readonly garbageBytes: ReadonlyMap<number, number>;
  /**
   * Whether the store is large enough for write throttling. If it is, flushes wait for merges whenever `ratio` is too high.
   */
  readonly isThrottling: boolean;
}

/** Estimates how much of a store is garbage. `samples` maps each file number to the keys sampled from that file. */
export function estimateSpace(manifest: Manifest, samples: ReadonlyMap<number, FileSample>): SpaceEstimate {
  const { runs, historyFloor } = manifest;
  const files = filesOf(manifest);
  const total = totalFileBytes(files);
  const agedOf = (file: TableFile): number => agedBytes(file.aging, historyFloor);
  const newestBytes = total - sumOf(runs, historyBytesOf);
  const { parts, samples: count } = estimateGarbage(
    files.map((file) => samples.get(file.number)!),
    historyFloor,
  );
  const sampled = new Map(files.map((file, at) => [file, parts[at]! * newestBytes]));
  // `hidden` estimates the bytes of old rows that newer runs have overwritten. A store with only one run has no such rows.
  // Otherwise a wrong estimate could make the store merge that run again and again.
  const hiddenOf = (run: RunState): number => {
    if (runs.length <= 1) return 0;
    if (count >= samplesMin) return sumOf(run.parts, ({ file }) => sampled.get(file)!);
    return run === runs.at(-1) ? hiddenAtWorst(manifest, samples) : 0;
  };
  const garbageBytes = new Map(
    runs.map((run) => [run.id, hiddenOf(run) + sumOf(run.parts, ({ file }) => agedOf(file))]),
  );
  return {
    ratio: total / Math.max(total - sumOf(runs, ({ id }) => garbageBytes.get(id)!), 1),
    garbageBytes,
    isThrottling: count >= samplesToThrottleMin || sumOf(files, agedOf) >= agedBytesToThrottleMin,
  };
}

function sumOf<Item>(items: readonly Item[], numberOf: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + numberOf(item), 0);
}

/**
 * Estimates the total size of overwritten rows, in bytes. Used when there are too few sampled keys for a better estimate.
 * Assumes the worst case: all runs have the same keys. Then all rows outside the largest run are garbage, except the
 * versions that are kept as history. Nobody knows where these rows are, so they count for the oldest run.
 */
function hiddenAtWorst({ runs, historyFloor }: Manifest, samples: ReadonlyMap<number, FileSample>): number {
  let [sum, largest, largestHidden] = [0, 0, 0];
  for (const run of runs) {
    let hidden = 0;
    for (const { file } of run.parts)
      hidden += file.bytes * passedPart(samples.get(file.number)!, historyFloor);
    sum += hidden;
    const bytes = bytesOfRun(run);
    if (bytes > largest) [largest, largestHidden] = [bytes, hidden];
  }
  return sum - largestHidden;
}

export function totalFileBytes(files: readonly TableFile[]): number {
  return files.reduce((sum, file) => sum + file.bytes, 0);
}

export function historyBytesOf(run: RunState): number {
  return sumOf(run.parts, ({ file }) => agedBytes(file.aging, Infinity));
}

export function bytesOfRun(run: RunState): number {
  return totalFileBytes(run.parts.map(({ file }) => file));
}

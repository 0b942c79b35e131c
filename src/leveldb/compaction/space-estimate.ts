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
  const aging = files.reduce((sum, file) => sum + agedBytes(file.aging, Infinity), 0);
  const aged = files.reduce((sum, file) => sum + agedBytes(file.aging, historyFloor), 0);
  const newestFirst = files.map((file) => samples.get(file.number)!);
  const { part, samples: count } = estimateGarbage(newestFirst, historyFloor);
  let hidden = part * (total - aging);
  if (count < samplesMin) hidden = hiddenAtWorst(manifest, samples);
  // `hidden` estimates the bytes of old rows that newer runs have overwritten. A store with only one run has no such rows,
  // so set `hidden` to 0. Otherwise a wrong estimate could make the store merge that run again and again.
  if (runs.length <= 1) hidden = 0;
  return {
    ratio: total / Math.max(total - aged - hidden, 1),
    isThrottling: count >= samplesToThrottleMin || aged >= agedBytesToThrottleMin,
  };
}

/**
 * Estimates the total size of overwritten rows, in bytes. Used when there are too few sampled keys for a better estimate.
 * Assumes the worst case: all runs have the same keys. Then all rows outside the largest run are garbage, except the
 * versions that are kept as history.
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

export function bytesOfRun(run: RunState): number {
  return totalFileBytes(run.parts.map(({ file }) => file));
}

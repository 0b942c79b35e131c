import type { WorkerEnv } from "../../env/workers.ts";
import { isNoSpace, KvraftError } from "../../lib/error.ts";

/** What the owner of the disk's free space lets the store do. Each allowance replaces the one before it. */
export interface SpaceAllowance {
  /** The worker may write this many more bytes into table files. */
  readonly bytes: number;
  /** Lowers `tableBytesMax`, because a merge needs space for one file of each run. */
  readonly fileBytes: number;
  /** Whether garbage should be merged away early, and before further flushes. */
  readonly isTight: boolean;
}

export type RationedWork = "flush" | "merge";

/** Work that has run out of space pauses for this many times as long as it has run, and for at least `pauseMsMin`. */
const pauseFactor = 9;
const pauseMsMin = 200;

/** Keeps the worker within its allowance, and decides when work that has run out of space is tried again. */
export class SpaceRation {
  /** How much the worker may write. If it is undefined, a full disk is a failure, because nothing would trigger a retry. */
  allowance: SpaceAllowance | undefined;
  readonly env: WorkerEnv;
  #writtenBytes = 0;
  /** Whether a rename or the sync of the directory has failed. Nobody knows then which MANIFEST is on the disk. */
  #isInDoubt = false;
  readonly #pausedUntilMs: Record<RationedWork, number> = { flush: 0, merge: 0 };

  /** `env` must come from `checkedEnv`, whose calls are plain functions. */
  constructor(env: WorkerEnv) {
    const { disk, tables } = env;
    const decisive =
      <Args extends unknown[]>(call: (...args: Args) => void) =>
      (...args: Args): void => {
        this.#isInDoubt = true;
        call(...args);
        this.#isInDoubt = false;
      };
    const begin: typeof tables.begin = (path, syncs) => {
      const table = tables.begin(path, syncs);
      return {
        add: (block) => {
          this.#take(block.length, path);
          table.add(block);
        },
        finish: () => table.finish(),
        abandon: () => table.abandon(),
      };
    };
    this.env = {
      ...env,
      disk: { ...disk, rename: decisive(disk.rename), syncFolder: decisive(disk.syncFolder) },
      tables: { ...tables, begin },
    };
  }

  allow(allowance: SpaceAllowance): void {
    this.allowance = allowance;
    this.#writtenBytes = 0;
  }

  /** Whether the next merge step should wait for a new allowance, which counts the files that earlier steps have freed. */
  get isStale(): boolean {
    return this.#writtenBytes > (this.allowance?.bytes ?? Infinity) / 4;
  }

  /** Whether `error` says that a file which is not yet part of the store had no space. The store is unchanged then. */
  mayRetry(error: unknown): error is KvraftError {
    return isNoSpace(error) && this.allowance !== undefined && !this.#isInDoubt;
  }

  /** The other kind of work pauses briefly too, until an allowance shows the space that `work` has given back. */
  pause(work: RationedWork, wastedMs: number): void {
    const [paused, nowMs] = [this.#pausedUntilMs, this.env.monotonicMs()];
    paused[work] = nowMs + pauseFactor * wastedMs;
    for (const each of ["flush", "merge"] as const) paused[each] = Math.max(paused[each], nowMs + pauseMsMin);
  }

  isPaused(work: RationedWork): boolean {
    if (this.#pausedUntilMs[work] === 0) return false;
    if (this.env.monotonicMs() >= this.#pausedUntilMs[work]) this.#pausedUntilMs[work] = 0;
    return this.#pausedUntilMs[work] > 0;
  }

  #take(bytes: number, path: string): void {
    this.#writtenBytes += bytes;
    if (this.#writtenBytes <= (this.allowance?.bytes ?? Infinity)) return;
    throw new KvraftError("NO_SPACE", { action: `build run "${path}"`, problem: "the disk is full" });
  }
}

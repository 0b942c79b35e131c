import { mergeBytesOf } from "../../leveldb/space-needs.ts";
import type { ReclaimerParts } from "./space-reclaimer.ts";

/**
 * Log compaction counts as finished when the log has not shrunk for this many checks. It deletes only one segment per tick,
 * after a short delay.
 */
const quietChecksMin = 12;
const mebibyte = 1024 * 1024;
/** The extra free space that a defragmentation needs for a new log segment and for small files. */
const reserveBytes = mebibyte / 4;

/** Called when a defragmentation has ended, with the reason if it was refused. */
export type Done = (problem?: string) => void;

/** Frees the space of compacted revisions on request: a flush, a compaction of the whole store, and that of the log. */
export class Defragmentation {
  /** The last log entry that a defragmentation has flushed. */
  index = 0;
  readonly #replica: ReclaimerParts;
  /** The callbacks of the requests that arrived during the current defragmentation. They all share the next one. */
  readonly #waiting: Done[] = [];
  #run: Generator<undefined, void, undefined> | undefined;

  constructor(replica: ReclaimerParts) {
    this.#replica = replica;
  }

  get isRunning(): boolean {
    return this.#run !== undefined;
  }

  request(done: Done): void {
    this.#waiting.push(done);
  }

  /** Called several times a second. */
  check(): void {
    if (this.#waiting.length > 0) this.#run ??= this.#serve(this.#waiting.splice(0));
    if (this.#replica.driver.applier.isInstalling || this.#replica.store.failure !== undefined) return;
    if (this.#run?.next().done === true) this.#run = undefined;
  }

  *#serve(waiting: readonly Done[]): Generator<undefined, void, undefined> {
    const problem = yield* this.#steps();
    for (const done of waiting) done(problem);
  }

  *#steps(): Generator<undefined, string | undefined, undefined> {
    yield* this.#replica.space.measureAgain();
    const { memtableBytes, sealedBytes } = this.#replica.store.state;
    const beforeFlush = this.#lackOfSpace(memtableBytes + sealedBytes);
    if (beforeFlush !== undefined) return beforeFlush;
    const endedAfter = this.#replica.driver.applied.index;
    this.#replica.driver.endSegment();
    yield;
    const { index } = this.#replica.driver.applied;
    // The flush saves the history floor, which tells the compaction what it may drop.
    for (; this.#replica.store.applied.index < index; yield) {
      if (this.#replica.store.waitsForSpace.has("flush")) return ranOut;
      this.#replica.driver.applier.sealUpTo(index);
    }
    this.index = index;
    yield* this.#replica.space.measureAgain();
    const { runs, spaceRatio } = this.#replica.store.state;
    const keptBytes = this.#replica.store.keptBytes(this.#replica.env);
    // Estimate the free space that the merge needs. Its output is at most the live data, because it drops the garbage.
    const mergeBytes = Math.min(mergeBytesOf(runs.runs) + keptBytes, runs.fileBytes / spaceRatio);
    const beforeMerge = this.#lackOfSpace(mergeBytes, keptBytes);
    if (beforeMerge !== undefined) return beforeMerge;
    this.#replica.store.beginDefragment();
    for (; this.#replica.store.isCompacting; yield)
      if (this.#replica.store.waitsForSpace.has("merge")) return ranOut;
    for (let [quiet, least] = [0, this.#replica.persister.bytes]; quiet < quietChecksMin; quiet++) {
      yield;
      if (this.#replica.persister.firstIndex > endedAfter) break;
      if (this.#replica.persister.bytes < least) [quiet, least] = [0, this.#replica.persister.bytes];
    }
    return undefined;
  }

  #lackOfSpace(bytes: number, keptBytes = 0): string | undefined {
    const [{ freeBytes }, neededBytes] = [this.#replica.space, bytes + reserveBytes];
    if (freeBytes >= neededBytes) return undefined;
    const cause =
      keptBytes === 0 ? "" : ", because a snapshot that is being read or a hard link keeps the old files";
    return (
      `a defragmentation needs about ${Math.ceil(neededBytes / mebibyte)} MiB of free space${cause}, and the disk has ` +
      `${Math.floor(freeBytes / mebibyte)} MiB; free space there, and try again`
    );
  }
}

const ranOut = "the disk is full, so the defragmentation goes on only when there is space; free space there";
